// The headline, the problems, and all that the member is waiting for.
import { html } from '../../third_party/lit-html/lit-html.js';
import { capital, int, sentence } from '../format.js';
import { isMember, isPaused, state } from './state.js';
import { enumText, foreign, mono, quoted, until } from './parts.js';

/** The waits that need an operator, with their titles and next steps. */
const PROBLEMS = {
  REASON_STOPPED: ['This member has stopped following the log', 'doctor'],
  REASON_LOCAL_PROBLEM: ['This member has a local problem', 'doctor'],
  REASON_KEYS_FAILED: ['Key generation or resharing has failed at this member', 'doctor'],
  REASON_BITCOIN_NODE: ['The Bitcoin node is not ready', 'doctor'],
  REASON_PUBLISHING_FAILED: ['The pool’s files are not published', 'doctor'],
  REASON_DEEP_REORGANISATION: ['A reorganisation has removed a block that was 100 deep', 'doctor'],
  REASON_PROOF_TOO_LARGE: ['A member has cheated', 'member evidence'],
  REASON_FEE_RESERVE_LOW: ['The fee reserve of the bonds is low', 'member bonds'],
  REASON_STATE_OUTPUT_SPENT: ['The bonds can no longer be renewed', 'member bonds'],
  REASON_DEPOSIT_MISSING: ['A deposit is missing', 'member bonds'],
};

/** Returns the first line of the page: its tone, its text, and the explanation below it. */
export function verdict() {
  const { role, healthy, healthWait, committee = {} } = state.status, why = healthWait ? until(healthWait) : '';
  switch (role) {
  case 'ROLE_OUTSIDER':
    return { tone: 'warn', text: healthWait?.reason === 'REASON_ADMISSION' ? 'Not admitted yet.' : 'Restoring.', why };
  case 'ROLE_APPLICANT':
    return { tone: 'warn', text: 'Admitted, but not a member yet.', why };
  case 'ROLE_DEPARTED':
    return { tone: 'soft', text: 'No longer a member.', why };
  }
  if (!healthy) {
    const text = {
      REASON_QUORUM: 'Too few members are online.',
      REASON_FOUNDERS_MISSING: 'The founding is not complete.',
      REASON_NOT_VOTING: 'This member does not vote.',
      REASON_COMMAND: 'Consensus has stalled.',
    }[healthWait?.reason] ?? 'Not ready.';
    return { tone: 'bad', text, why };
  }
  const spare = committee.reachableCount - committee.threshold;
  const voting = `Consensus works: at least ${committee.threshold} of ${committee.members.length} members are voting.`;
  const margin = spare > 0 ? '' : ' If one more member goes offline, the federation halts.';
  if (isPaused()) return { tone: 'warn', text: 'This member is paused.', why: voting + margin };
  if (state.wallet && state.wallet.hold !== 'HOLD_NONE') {
    const text = state.wallet.hold === 'HOLD_CHAIN_BEHIND' ? 'Catching up with the chain.' : 'Spending is paused.';
    return { tone: 'warn', text, why: voting + margin };
  }
  return { tone: 'good', text: 'Healthy.', why: voting + margin };
}

const note = (tone, title, body) => html`<li class="note ${tone}-box"><h2>${title}</h2>${body}</li>`;

const unknownSpends = spends => note('bad', 'An unknown transaction has spent the federation’s bitcoin', html`
  <p>All members have paused, because the key may be compromised. Find the cause before you vote to resume with
    <code>frostfed admin resume --after TXID</code>.</p>
  <ul>${spends.map(s => html`<li>${mono(s.txid)} in block ${int(s.height)}</li>`)}</ul>`);

const pause = ({ member, reason }) => note('warn',
  member.name === state.status.self.name ? 'You have paused signing' : html`${foreign(member.displayName)} has paused`,
  html`<p>${reason ? quoted(reason) : 'No reason was given.'}</p>`);

function problem(wait) {
  const [title, command] = PROBLEMS[wait.reason];
  return note('warn', title, html`<p>${until(wait)} See <code>frostfed ${command}</code>.</p>`);
}

const limit = usage => note('warn', `A limit is reached: ${enumText(usage.bound)}`,
  html`<p>${int(usage.used)} of ${int(usage.limit)} are in use.</p>`);

export function problems() {
  const { waits = [], usage = [], pauses = [] } = state.status, { unknownSpends: spends = [] } = state.wallet ?? {};
  const notes = [
    ...(spends.length ? [unknownSpends(spends)] : []),
    ...waits.filter(w => PROBLEMS[w.reason]).map(problem),
    ...pauses.map(pause),
    ...usage.filter(u => isMember() && Number(u.limit) > 0 && Number(u.used) >= Number(u.limit)).map(limit),
  ];
  return notes.length ? html`<ul class="notes">${notes}</ul>` : '';
}

const BRIEF_MS = 2000; // each command waits briefly; showing that would move buttons under the pointer
let firstSeen = new Map(); // by the reason of a present wait

/** Lists the waits that neither the headline, a problem, a notice, a proposal nor a payout shows. */
export function waits() {
  const same = (a, b) => a.reason === b?.reason && a.endingEvent.endsWith(b.endingEvent);
  const shown = [state.status.healthWait, ...state.proposals.map(p => p.ownWait),
    ...state.openPayouts.flatMap(p => p.waits)];
  firstSeen = new Map(state.status.waits.map(w => [w.reason, firstSeen.get(w.reason) ?? state.loaded]));
  const rest = state.status.waits.filter(w => !PROBLEMS[w.reason] && !shown.some(s => same(w, s))
    && !(['REASON_TOO_FEW_MEMBERS', 'REASON_MEMBER_OVERDUE'].includes(w.reason) && state.status.notices.length)
    && w.reason !== 'REASON_SIGNER_OPERATOR' && state.loaded - firstSeen.get(w.reason) >= BRIEF_MS
    && !(['REASON_VOTES', 'REASON_OPERATOR'].includes(w.reason) && state.proposals.length));
  return !rest.length ? '' : html`<section class="waits" aria-labelledby="waits-title">
    <h2 id="waits-title">In progress</h2>
    <ul>${rest.map(w => html`<li><b>${capital(w.moduleReason || enumText(w.reason))}.</b>
      <span class="soft">${until(w)}</span></li>`)}</ul></section>`;
}

/** Explains why the page is stale. */
export const staleAdvice = () => html`${state.failure?.code ? sentence(state.failure.message) : ''}
  The page keeps trying. On the member’s machine, <code>frostfed doctor</code> finds the cause. After a restart,
  <code>frostfed open</code> starts a new session.`;
