// Displays the node's description of a proposal. Details and warnings belong in that description, where the CLI shows
// them too.
import { html } from '../../third_party/lit-html/lit-html.js';
import { capital } from '../format.js';
import { fundsService } from '../api.js';
import { refresh, state } from './state.js';
import { facts, foreign, mono, payeeTable, scrolling, whole } from './parts.js';

const LONG_TEXT = 400; // characters; longer text could push the rest of a review out of view
const LONG_CELL = 40; // characters; a longer cell is a key, which has to wrap

export const titleOf = p => foreign(capital(p.review.title));

/** Whether the operator has approved a proposal, but this node's policy hasn't cast the vote yet. */
export const isApprovalHeld = p => p.operatorApproved && !['VOTE_YES', 'VOTE_NO'].includes(p.ownVote);

/**
 * Turns warnings into concerns for a dialog. The keys leave out figures and quoted text, so that a faulty member can't
 * hold up an approval forever by varying them.
 */
export const warningConcerns = texts =>
  texts.map(text => ({ key: text.replace(/".*"|\d+/g, ''), text: foreign(text) }));

export const warnings = texts => texts.map(text => html`<p><b>${foreign(text)}</b></p>`);

function detail({ label, text, literal }) {
  const shown = literal ? mono(foreign(text)) : foreign(text);
  const isCollapsed = literal && text.length > LONG_TEXT;
  return [capital(label), isCollapsed ? html`<details><summary>Show the ${label}</summary>${shown}</details>` : shown];
}

/** Shows everything but the table and the effect. */
export function summary({ review: { context, details, problem }, preview }) {
  const rows = details.map(detail);
  if (context) {
    rows.unshift(['Context', context.length > LONG_TEXT ? scrolling('Context', foreign(context)) : foreign(context)]);
  }

  return html`${rows.length ? facts(...rows) : ''}
    ${problem ? html`<p class="bad">You can’t approve this here: ${foreign(problem)}.</p>` : ''}
    ${preview ? html`<div class="note ${preview.warnings.length ? 'warn-box' : ''}">
      ${preview.facts.length ? html`<h3>After this change</h3>${facts(...preview.facts.map(detail))}` : ''}
      ${warnings(preview.warnings)}</div>` : ''}`;
}

const LOOKUP_INTERVAL_MS = 60000;
const lookups = new Map(); // proposal name -> the lookup's latest view and start time

/** Shows a payday's miners, which are too many to include in the proposal. They're reloaded every minute. */
export function miners({ name }) {
  for (const [known, { began }] of lookups) {
    if (known !== name && Date.now() - began > 2 * LOOKUP_INTERVAL_MS) lookups.delete(known);
  }

  const entry = lookups.get(name) ?? { view: html`<span class="soft">Loading…</span>`, began: 0 };
  if (Date.now() - entry.began > LOOKUP_INTERVAL_MS) {
    entry.began = Date.now();
    lookups.set(name, entry);
    fundsService.listAll('ListBalanceTableRows', 'balanceTableRows', { parent: name })
      .then(rows => payeeTable('Miners', rows.map(r => ({ address: r.miner, amountSat: r.amountSat }))))
      .catch(e => html`<span class="bad">Not verified: ${e.message}. Retrying every minute.</span>`)
      .then(view => {
        entry.view = view;
        refresh();
      });
  }
  return entry.view;
}

/** Shows a proposal's payees or outputs, or returns '' if it has none. */
export function table(p) {
  if (p.payday) return miners(p);

  const { columns, rows } = p.review;
  if (!rows.length) return '';

  const row = ({ cells: [first, ...others] }) => html`<tr><th scope="row">${mono(foreign(first))}</th>
    ${others.map(cell => html`<td>${cell.length > LONG_CELL ? mono(foreign(cell)) : foreign(cell)}</td>`)}</tr>`;
  return whole(`Rows of ${p.name}`, html`<table class="table">
    <thead><tr>${columns.map(column => html`<th scope="col">${column}</th>`)}</tr></thead>
    <tbody>${rows.map(row)}</tbody></table>`);
}
