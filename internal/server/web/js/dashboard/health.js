// The node's diagnoses, as the node words them, and related details.
import { html } from '../../third_party/lit-html/lit-html.js';
import { int, sentence } from '../format.js';
import { isMember, mayResume, state } from './state.js';
import { enumText, foreign, mono, quoted } from './parts.js';

const TONES = { LEVEL_OK: 'good', LEVEL_WARNING: 'warn', LEVEL_PROBLEM: 'bad' };

/** Shows a sentence, formatting quoted commands as code. */
export function withCode(text) {
  const parts = sentence(text).split(/'(frostfed [^']+)'/); // The captured commands are at the odd indexes.
  return parts.map((part, i) => i % 2 ? html`<code>${part}</code>` : part);
}

/** Shows a diagnosis's action as a sentence or a numbered list of steps. */
function action(d) {
  const text = mayResume() ? d.action.replace("run 'frostfed admin resume'", 'press “Resume signing”') : d.action;
  if (!d.steps?.length) return withCode(text);
  return html`<ol class="advice">${d.steps.map(step => html`<li>${withCode(step)}</li>`)}</ol>`;
}

/** Shows the action. For a rejected payment, it adds the Bitcoin node's reason, since the fix depends on it. */
function advice(d) {
  if (d.kind !== 'transaction_rejected') return action(d);
  return html`${action(d)}<p class="break">Waiting ${foreign(d.detail)}</p>`;
}

/** Returns the headline's tone and text, and the explanation that goes below it. */
export function verdict() {
  const [d] = state.status.diagnoses;
  const tone = TONES[d.level];
  const cause = sentence(d.cause);
  if (!d.action) return { tone, text: 'Healthy.', why: cause };
  if (state.status.health === 'HEALTH_OK') return { tone, text: cause, why: advice(d) };
  return { tone, text: `${sentence(enumText(state.status.health))} ${cause}`, why: advice(d) };
}

const note = (tone, title, body) => html`<li class="note ${tone}-box"><h2>${title}</h2>${body}</li>`;

const unrecognizedSpends = spends => note('bad', 'Unrecognized transactions', html`
  <ul>${spends.map(s => html`<li>${mono(s.txid)} in block ${int(s.height)},
    from ${mono(s.key.replace('keys/', ''))}</li>`)}</ul>`);

// A restored node pauses itself, so this doesn't say who did it.
const pause = ({ member, reason }) => note('warn',
  member.name === state.status.self.name ? 'This node is paused' : html`${foreign(member.displayName)} is paused`,
  html`<p>${reason ? quoted(reason) : 'No reason given.'}</p>`);

const problem = d => note(TONES[d.level], foreign(sentence(d.cause)), html`<div>${advice(d)}</div>`);

const limit = usage => note('warn', `Limit reached: ${enumText(usage.bound)}`,
  html`<p>${int(usage.used)} of ${int(usage.limit)} in use.</p>`);

const isAtLimit = usage => Number(usage.limit) > 0 && Number(usage.used) >= Number(usage.limit);

const list = notes => notes.length ? html`<ul class="notes">${notes}</ul>` : '';

/** Lists everything that's wrong, except for reminders and the first diagnosis, which is the headline. */
export function problems() {
  const { diagnoses, usage = [], pauses = [] } = state.status;
  const { unrecognizedSpends: spends = [] } = state.wallet ?? {};
  return list([
    ...(spends.length ? [unrecognizedSpends(spends)] : []),
    ...diagnoses.slice(1).filter(d => d.level !== 'LEVEL_OK' && !d.reminder).map(problem),
    ...pauses.map(pause),
    ...usage.filter(u => isMember() && isAtLimit(u)).map(limit),
  ]);
}

/** Lists the reminders, except for one that's already the headline. */
export function reminders(isVerdictShown) {
  const { diagnoses } = state.status;
  return list(diagnoses.slice(isVerdictShown ? 1 : 0).filter(d => d.reminder).map(problem));
}

/** How long work must last to be shown. Most steps are brief, and showing them would shift buttons under the cursor. */
const BRIEF_MS = 2000;

/** When each current kind of diagnosis first appeared. Undefined until the first call to waits. */
let firstSeen;

function firstSeenAt(kind) {
  if (!firstSeen) return 0; // Work already in progress when the page opens is shown immediately.
  return firstSeen.get(kind) ?? state.loaded;
}

/** Lists the work in progress. */
export function waits() {
  const all = state.status.diagnoses.slice(1).filter(d => d.level === 'LEVEL_OK');
  firstSeen = new Map(all.map(d => [d.kind, firstSeenAt(d.kind)]));

  const lasting = all.filter(d => state.loaded - firstSeen.get(d.kind) >= BRIEF_MS);
  if (!lasting.length) return '';
  return html`<section class="waits" aria-labelledby="waits-title">
    <h2 id="waits-title">In progress</h2>
    <ul>${lasting.map(d => html`<li><b>${foreign(sentence(d.cause))}</b>
      <span class="soft">${action(d)}</span></li>`)}</ul></section>`;
}

/** Explains why the page isn't being updated. */
export const unresponsiveAdvice = () => html`${state.failure?.code ? sentence(state.failure.message) : ''}
  The dashboard will keep retrying. To find the cause, run <code>frostfed doctor</code> on the node’s machine. If the
  node has restarted, run <code>frostfed dashboard</code> to log in again.`;
