// The payout forms. The node parses and checks the list, and then the operator confirms the result. A payment to a
// single address is sent as a one-row list, so both forms share everything after the input.
import { html } from '../../third_party/lit-html/lit-html.js';
import { btc, plural, sentence } from '../format.js';
import { call, fundsService, may, newRequestId } from '../api.js';
import { state } from './state.js';
import { enumText, facts, foreign, idOf, orderAmount, payeeTable, quoted } from './parts.js';
import { closeButton, decide, isShown, obstacleNote, show } from './dialog.js';
import { warnings } from './review.js';
import {
  concernsOf, conflict, endedNote, hasOwnApproval, heldNote, loadApprovedRivals, needsOverride, reasons, retractionNote,
  takeBack, takeBackOffers, tally,
} from './inbox.js';

const MAX_FILE = 1 << 20; // bitcoin.MaxListFile
const EXAMPLE = 'id,week 47\naddress,btc\nbc1q…,0.25';
const OVERRIDABLE = /^REASON_((PAYEE|SPEND|DAILY)_LIMIT|(PAYEE|REST)_NOT_ALLOWED)$/;

/** Builds a one-row list from an address and an amount with a unit. Throws if either is missing. */
function oneRowList({ address, amount }) {
  if (!address.trim()) throw new Error('enter the address to pay');

  // This only finds the unit. The node checks the number.
  const text = amount.trim().toLowerCase();
  const [, unit] = /\d\s*(btc|sat)(oshi)?s?$/.exec(text) ?? [];
  if (!unit && text !== 'rest') {
    throw new Error('the amount needs a number and a unit, such as “0.25 btc” or “25000 sat”');
  }
  if (/^[0.,]+\s*[bs]/.test(text)) throw new Error('the amount is zero');

  // The quotes keep a comma from adding a column.
  const cells = [address.trim(), text].map(cell => `"${cell.replaceAll('"', '""')}"`);
  return `address,${unit ?? 'sat'}\n${cells.join(',')}`;
}

/** Reads a text file as the CLI does. Unlike File.text, FileReader recognizes the UTF-16 that spreadsheets write. */
const readText = file => new Promise((resolve, reject) => {
  const reader = new FileReader();
  reader.onload = () => resolve(reader.result);
  reader.onerror = () => reject(reader.error);
  reader.readAsText(file);
});

/** Returns an order with its payees in the same order as in the list's text. The node sorts them by script. */
function inListOrder(order, text) {
  const words = text.toLowerCase().match(/[a-z\d]+/g) ?? [];
  const positions = new Map(words.map((word, i) => [word, i]));
  const positionOf = payee => positions.get(payee.address.toLowerCase()) ?? words.length;
  return { ...order, payees: [...order.payees].sort((a, b) => positionOf(a) - positionOf(b)) };
}

const escaped = new Map(); // the drafts that were dismissed with Escape, by kind

const emptyDraft = kind => ({ kind, payoutId: '', text: '', address: '', amount: '', batch: false });

/** Opens the payout form. kind is 'address' or 'list'. Escape is easy to press by mistake, so it keeps the input. */
export function newPayout(kind) {
  edit(escaped.get(kind) ?? emptyDraft(kind));
  escaped.delete(kind);
}

/** Opens the form to check a list against a proposal. It's kept apart from drafts, so that their IDs can't mix. */
export const compareList = (payoutId, batch) => edit({ ...emptyDraft('list'), payoutId, batch, isComparison: true });

const keep = draft => draft.isComparison ? undefined : escaped.set(draft.kind, draft);

/** Asks for the payees. draft preserves the input when the operator goes back from the review step. */
function edit(draft) {
  const isList = draft.kind === 'list';
  let problems = [];
  let busy = false;
  let fileName = ''; // the last file that was read

  async function read({ target: field }) {
    const [file] = field.files;
    if (!file) return;
    field.value = ''; // or the browser wouldn't report a corrected file with the same name

    busy = true;
    problems = [];
    try {
      if (file.size > MAX_FILE) throw new Error('the file is too large for a payout list');
      draft.text = await readText(file);
      fileName = file.name;
    } catch (e) {
      problems = [{ description: e.message }];
      draft.text = '';
      fileName = '';
    }

    busy = false;
    if (isShown(view)) document.getElementById('list-text').value = draft.text;
    redraw();
  }

  async function check() {
    if (busy) return;
    busy = true;
    redraw();

    try {
      const { order, payoutId: inFile, problems: found = [] } =
        await fundsService.call('ParsePayoutList', { text: isList ? draft.text : oneRowList(draft) });
      const typed = draft.payoutId.trim();
      const payoutId = typed || inFile;

      problems = isList ? found : found.map(p => ({ ...p, line: 0 }));
      if (order && !payoutId) problems = [{ description: 'the payout needs an ID' }];
      if (typed && inFile && typed !== inFile) {
        problems = [{ description: `the list has the payout ID “${inFile}”, but the form has “${typed}”` }];
      }

      if (!problems.length) {
        const createPayout = { payoutId, order: { ...order, batch: draft.batch } };
        const standing = await loadStanding(createPayout);
        // The operator may have closed the form during the calls.
        const isStillOpen = isShown(view);
        if (isStillOpen) review(draft, createPayout, standing);
      }
    } catch (e) {
      problems = [{ description: e.message, hint: e.hint }];
    }

    busy = false;
    redraw();
  }

  const idField = note => html`
    <label>Payout ID <small>Each ID is paid at most once. ${note}</small>
      <input id="payout-id" ?autofocus=${isList} .value=${draft.payoutId}
        @input=${e => draft.payoutId = e.target.value}></label>`;
  const listFields = () => html`
    ${idField('You can also put it in the list.')}
    <label>List <small>Spreadsheet cells, CSV or JSON. Only addresses and amounts are used.</small>
      <textarea id="list-text" rows="7" spellcheck="false" placeholder=${EXAMPLE} .value=${draft.text}
        @input=${e => draft.text = e.target.value}></textarea></label>
    <p><button @click=${() => document.getElementById('list-file').click()}>Choose a file…</button>
      <span class="soft" role="status">${fileName ? html`Read ${quoted(fileName)}` : ''}</span>
      <input id="list-file" type="file" hidden accept=".csv,.tsv,.json,.txt" @change=${read}></p>`;
  const addressFields = () => html`
    <label>Address
      <input id="payee-address" autofocus autocomplete="off" autocapitalize="off" spellcheck="false"
        .value=${draft.address} @input=${e => draft.address = e.target.value}></label>
    <label>Amount <small>Include the unit: btc or sat. The federation pays the fee on top.</small>
      <input id="payee-amount" autocomplete="off" autocapitalize="off" placeholder="0.25 btc"
        .value=${draft.amount} @input=${e => draft.amount = e.target.value}></label>
    ${idField('An invoice number works well.')}`;

  const view = () => html`
    ${isList ? listFields() : addressFields()}
    <label class="choice"><input id="payout-batch" type="checkbox" .checked=${draft.batch}
      @change=${e => draft.batch = e.target.checked}>
      Batch: wait for the next block, and share a transaction with other payouts</label>
    ${problems.length ? html`<div class="note bad-box" role="alert"><h3>Nothing was proposed</h3>
      <ul>${problems.map(p => html`<li>${p.line ? html`<b>Line ${p.line}:</b>` : ''} ${foreign(sentence(p.description))}
        ${p.hint ? html`<span class="soft">${sentence(p.hint)}</span>` : ''}</li>`)}</ul></div>` : ''}
    <div class="row">${closeButton(false)}
      <button class="main" aria-disabled=${busy} @click=${check}>Check the ${isList ? 'list' : 'payout'}</button>
    </div>`;
  const onEscape = () => keep(draft);
  const title = isList ? 'Pay a list' : 'Pay an address';
  const redraw = show(draft.isComparison ? 'Compare with my list' : title, view, { usesLog: false, onEscape });
}

/**
 * Loads how a list stands: the CheckPayout response, the proposal with the same list, and the rivals that this node
 * approved. Once there's a proposal, the review sticks to it, so that approving can't reopen one that has ended.
 */
async function loadStanding(createPayout, previous) {
  const checked = await fundsService.call('CheckPayout', createPayout);
  const name = previous?.proposal?.name ?? checked.proposal;
  const proposal = name ? await call('GetProposal', { name }) : undefined;
  const rivals = await loadApprovedRivals(createPayout.payoutId, checked.proposal, checked.conflicts);
  return { checked, proposal, rivals };
}

/** Explains why the list can't be proposed or doesn't need to be. Returns undefined otherwise. */
function obstacle({ checked, proposal }, { batch }) {
  if (checked.outcome === 'OUTCOME_ACCEPTED') {
    return obstacleNote('The members already approved this list',
      `Its state is “${enumText(checked.payout.state)}”. It won’t be paid again.`);
  }
  if (checked.refusal) {
    const heading = checked.payout ? 'This payout ID is already in use' : 'This node refuses the list';
    return html`<div class="note bad-box" role="alert"><h3>${heading}</h3>
      <p>${foreign(sentence(checked.refusal))}</p><p>${sentence(checked.refusalInfo.hint)}</p>
      ${OVERRIDABLE.test(checked.refusalInfo.reason) ? html`<p>This form can’t override the refusal. Propose the payout
        with <code>frostfed payout create --override${batch ? ' --batch' : ''}</code>; the others can then use
        “Approve anyway”.</p>` : ''}</div>`;
  }
  if (!proposal) return;

  const number = idOf(proposal.name);
  if (proposal.state !== 'STATE_OPEN') return endedNote(proposal);
  if (needsOverride(proposal)) {
    const heading = proposal.ownVote === 'VOTE_NO' ? 'This node has voted against this list' : 'This needs an override';
    return obstacleNote(heading, `To approve it, use “Approve anyway” on the card for proposal ${number}.`, 'warn-box');
  }
  if (hasOwnApproval(proposal)) {
    return obstacleNote('You already approved this list', `Proposal ${number} is still open.`);
  }
}

/** Shows the list as the node parsed it, and offers to submit it. standing is the result of loadStanding. */
function review(draft, createPayout, standing) {
  const { payoutId } = createPayout;
  const order = inListOrder(createPayout.order, draft.text);
  const requestId = newRequestId();
  const votes = may('ACCESS_LEVEL_APPROVE');
  const replaced = new Set();

  function submit({ proposal }) {
    if (!votes) return call('CreateProposal', { proposal: { createPayout }, requestId });
    return call('Approve', proposal ? { name: proposal.name, kind: proposal.kind } : { proposal: { createPayout } });
  }

  async function send(shown) {
    await takeBack(replaced);
    const proposal = await submit(shown);

    const outcome = proposal.state === 'STATE_OPEN'
      ? `is open and needs ${plural(state.status.committee.threshold, 'approval')} in total`
      : `ended as “${enumText(proposal.state)}”`;
    // Another proposal can pay the same ID. The call above succeeded, so this one must not make it look failed.
    const now = proposal.state === 'STATE_OPEN' ? {}
      : await fundsService.call('CheckPayout', createPayout).catch(() => ({}));
    const stillOpen = shown.rivals.filter(rival => proposal.conflicts.some(c => c.other === rival.name));
    show(html`Payout ${quoted(payoutId)}`, () => html`
      <p role="status">${proposal.name ? `Proposal ${idOf(proposal.name)}` : 'An earlier proposal'} ${outcome}.
        ${reasons(proposal)}</p>
      ${now.outcomeDescription ? html`<p>${sentence(now.outcomeDescription)}</p>` : ''}
      ${stillOpen.map(rival => html`<p class="warn">Proposal ${idOf(rival.name)} is still open, and could be paid
        instead. Ask the operators to reject it.</p>`)}
      <div class="row">${closeButton()}</div>`);
  }

  const rivalNote = rival => votes ? retractionNote(rival) : html`<p class="warn">This node’s approval of proposal
    ${idOf(rival.name)} still counts. You need a session with approve access to take it back.</p>`;

  // The dialog opens scrolled to its buttons, so the rows go first, where they can't hide the rest.
  function describe(shown) {
    const { checked, proposal, rivals } = shown;
    const blocked = obstacle(shown, order);
    let verb = proposal ? 'Approve' : 'Propose and approve';
    if (!votes) verb = proposal ? undefined : 'Propose';

    return {
      verb,
      body: html`${payeeTable('Payees', order.payees, order.restAddress)}
        ${facts(
          ['Payout ID', foreign(payoutId)],
          ['Amount', orderAmount(order)],
          order.batch && ['Batch', 'it asks to wait for the next block, and share a transaction with other payouts'],
          !blocked && Number(checked.feeSat) &&
            ['Fee', html`about ${btc(checked.feeSat)} initially, paid by the federation`])}
        ${checked.conflicts.map(conflict)}
        ${proposal ? html`<p>Proposal ${idOf(proposal.name)} contains exactly the same list.</p>
          ${tally(proposal)}` : ''}
        ${blocked ? '' : html`${rivals.map(rivalNote)}
          ${checked.warnings.length ? html`<div class="note warn-box">${warnings(checked.warnings)}</div>` : ''}
          ${votes ? takeBackOffers(checked.overlap, replaced) : ''}
          ${checked.ownWait ? heldNote(checked.ownWait, votes) : ''}`}`,
      obstacle: blocked,
      concerns: concernsOf({ ...checked, noVoters: proposal?.noVoters, rivals }),
      change: () => send(shown),
    };
  }

  decide({
    title: html`Pay ${quoted(payoutId)}?`,
    subject: standing,
    load: previous => loadStanding(createPayout, previous),
    describe,
    back: () => edit(draft),
    onEscape: () => keep(draft),
    advice: 'It’s safe to try again. Never send this list under another payout ID: both could be paid.',
  });
}
