// The treasury's approved payouts: all those in progress, plus the latest finished ones.
import { html, nothing } from '../../third_party/lit-html/lit-html.js';
import { btc, int, plural, sentence, short } from '../format.js';
import { may } from '../api.js';
import { isMember, isUnderWay, state } from './state.js';
import { badge, foreign, idOf, moreButton, quoted, shownRows, sum, until } from './parts.js';
import { cancellation, isMined, isReplaced, mayCancel, nodeBadge, proposeCancellation } from './cancel.js';
import { newPayout } from './newpayout.js';
import { payoutBadge, showPayees } from './payees.js';
import { noneKnown, outOfDateNote } from './outofdate.js';

const STEPS = ['Approval', 'Transaction', 'Broadcast', 'Confirmation'];

/** Returns the step a payout's slowest part is on. A part counts as broadcast once our Bitcoin node accepts it. */
function currentStep(p) {
  if (p.state === 'STATE_QUEUED' || Number(p.queuedSat)) return 'Transaction';
  const paying = p.parts.filter(part => part.state === 'STATE_PAYING');
  return paying.every(part => part.nodeAnswer?.acceptedTxid || isMined(part)) ? 'Confirmation' : 'Broadcast';
}

function steps(p) {
  const doing = STEPS.indexOf(currentStep(p));
  const classOf = i => {
    if (i < doing) return 'done';
    return i === doing ? 'doing' : '';
  };
  return html`<ol class="steps" aria-label="Progress">${STEPS.map((text, i) => html`
    <li class=${classOf(i)} aria-current=${i === doing ? 'step' : nothing}>
      ${text}</li>`)}</ol>`;
}

function part(x) {
  if (!x.txid || x.state === 'STATE_CANCELED') return '';
  const refusal = x.nodeAnswer?.txid === x.txid && x.nodeAnswer.refusal; // or it's about a replaced transaction
  const depth = state.balance.height - x.height + 1;
  const recorded = x.height ? `block ${int(x.height)}, ${plural(Math.max(1, depth), 'confirmation')}` : 'unconfirmed';
  const summary = x.nodeConfirmation?.summary;
  const where = x.height && summary ? `block ${int(x.height)}, ${summary}` : summary || recorded;
  return html`<p>${plural(x.rowCount, 'row')} in ${short(x.txid)}, ${where}
    ${refusal ? html`<span class="warn">Your Bitcoin node rejected it: ${foreign(refusal)}</span>` : ''}</p>`;
}

export function cancelButton(p) {
  const cancel = () => proposeCancellation(p, p.purpose || quoted(idOf(p.name)),
    'Don’t pay anyone again until the cancellation is final.');
  return html`<button class="link" @click=${cancel}>Cancel…</button>`;
}

/** A payout can include the rest of the treasury. Only its parts show how much that is. See payoutAmount in the CLI. */
function amountOf(p) {
  const total = Math.max(p.amountSat, sum([p.queuedSat, ...p.parts.map(x => x.amountSat)]));
  return !total && p.rowCount ? 'the rest' : btc(total);
}

function payout(p) {
  const isCanceled = p.state === 'STATE_CANCELED';
  const amount = amountOf(p);
  const recorded = p.state === 'STATE_PAYING' && isReplaced(p) ? badge('replaced') : payoutBadge(p.state);

  return html`<li class="payout">
    <div class="title"><span class="grow"><b>${foreign(idOf(p.name))}</b>
      ${isMined(p) ? '' : recorded} ${nodeBadge(p)}
      ${isCanceled ? '' : cancellation(p)}
      ${p.outcome === 'OUTCOME_NEEDS_REVIEW' ? badge('needs review', 'bad') : ''}</span>
      ${p.outcome === 'OUTCOME_CANCELED' ? html`<s class="soft">${amount}</s>` : amount}</div>
    ${p.outcome === 'OUTCOME_ACCEPTED' ? '' : html`<p>${sentence(p.outcomeDescription)}</p>`}
    ${isUnderWay(p) && !cancellation(p) && !isMined(p) ? steps(p) : ''}${p.parts.map(part)}
    ${p.waits.map(w => html`<p>${until(w)}</p>`)}
    <p class="links">${p.rowCount ? html`<button class="link" @click=${() => showPayees(p.name)}>Payees…</button>` : ''}
      ${isUnderWay(p) && mayCancel(p) ? cancelButton(p) : ''}</p></li>`;
}

export function payouts() {
  if (!state.balance) return '';

  const all = shownRows('payouts');
  const none = noneKnown('approved payouts',
    state.pool ? 'None yet. Miners are paid by paydays instead.' : 'No approved payouts yet.');

  return html`<section id="payouts" aria-labelledby="payouts-title">
    <div class="head"><h2 id="payouts-title">${state.pool ? 'Treasury payouts' : 'Payouts'}</h2>
      ${may('ACCESS_LEVEL_PROPOSE') && isMember() ? html`<div class="row">
        <button @click=${() => newPayout('address')}>Pay an address…</button>
        <button @click=${() => newPayout('list')}>Pay a list…</button></div>` : ''}</div>
    ${outOfDateNote()}
    ${all.length ? html`<ul>${all.map(payout)}</ul>` : html`<p class="none">${none}</p>`}
    ${moreButton('payouts')}</section>`;
}
