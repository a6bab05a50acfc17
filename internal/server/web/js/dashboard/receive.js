// Receiving addresses. They're only shown on request, because a reserved address may already belong to a payer, who
// would be credited with anyone else's payment to it.
import { html } from '../../third_party/lit-html/lit-html.js';
import { int, sentence } from '../format.js';
import { fundsService, may, newRequestId } from '../api.js';
import { isMember, isOffTheLog, state } from './state.js';
import { badge, copyButton, foreign, idOf, mono, quoted, who } from './parts.js';
import { Attempt, closeButton, search, show } from './dialog.js';
import { qrCode } from './qr.js';
import { noneKnown } from './outofdate.js';

const mayReserve = () => may('ACCESS_LEVEL_PROPOSE') && isMember() && !isOffTheLog() && !state.wallet.addressWarning &&
  !state.bondStatus?.closingAddress;

const warningBox = warning => html`<p class="note bad-box">${foreign(sentence(warning))}</p>`;

/** Reminds the operator that the addresses given to payers are out of date. */
export const newAddressesNote = () => !state.wallet?.needsNewAddresses ? '' : html`
  <section id="new-addresses" class="note warn-box" aria-labelledby="new-addresses-title">
    <h2 id="new-addresses-title">The treasury key has changed, so give payers new addresses</h2>
    <p>Former members may be able to spend what old addresses receive.</p>
    ${mayReserve() ? html`<div class="row"><button @click=${newAddress}>New address…</button></div>` : ''}</section>`;

/** The treasury key can change after an address was loaded. */
const isOld = a => a.old || state.wallet?.treasuryKeys.some(key => key.publicKey === a.treasuryKey && !key.current);

const oldNote = html`<p class="note warn-box">Don’t hand out old or retired addresses: former members may be able to
  spend what they receive.</p>`;

function keyBadge(address) {
  if (address.retired) return badge('retired', 'warn');
  if (isOld(address)) return badge('old', 'warn');
  return state.wallet?.addressWarning ? '' : badge('current', 'good');
}

const listRow = a => html`<li class="event">
  <div class="title"><span class="grow">${mono(a.address)}</span>${keyBadge(a)}</div>
  <p>Address ${idOf(a.name)} by ${who([a.member])}${a.label ? html`, labeled ${quoted(a.label)}` : ''}.
    ${a.paid ? `Paid in block ${int(a.paidHeight)}.` : noneKnown('payment to it', 'No payment recorded.')}</p></li>`;

const listAddresses = () => search({
  title: 'Receiving addresses',
  method: 'ListReceivingAddresses',
  field: 'receivingAddresses',
  hint: 'Part of an address or label.',
  textsOf: a => [a.address, a.label],
  list: addresses => html`<ul>${addresses.map(listRow)}</ul>`,
  notes: addresses => html`${state.wallet?.addressWarning ? warningBox(state.wallet.addressWarning) : ''}
    ${addresses.some(isOld) ? oldNote : ''}`,
  none: query => query ? noneKnown('matching addresses', 'No address or label matches.')
    : noneKnown('reserved addresses', 'No addresses have been reserved yet.'),
});

function newAddress() {
  const attempt = new Attempt();
  const requestId = newRequestId();
  let label = '';
  let reserved;
  const reserve = async () => {
    reserved = await fundsService.call('CreateReceivingAddress', { receivingAddress: { label }, requestId });
  };

  const warning = () => state.wallet?.addressWarning ||
    (isOld(reserved) && 'the treasury key has changed, so don’t hand out this address. Reserve a new one');
  const result = () => warning() ? html`
    ${warningBox(warning())}<div class="row">${closeButton()}</div>` : html`
    ${qrCode(reserved.address)}
    <p class="address" role="status">${mono(reserved.address)}</p>
    <p class="soft">Before a large payment, ask another operator to confirm that this address appears in their own
      <code>frostfed wallet address --list</code>.</p>
    <div class="row">${copyButton('Copy', reserved.address)}${closeButton()}</div>`;
  const form = redraw => html`
    <label>Label <small>Optional. All members can see it, and it appears in the ledger with each payment.</small>
      <input autofocus ?readonly=${attempt.busy || attempt.uncertain}
        @input=${e => label = e.target.value}></label>
    ${attempt.view('Trying again will return the same address.')}
    <div class="row">${closeButton(false)}
      ${attempt.button('Reserve address', () => attempt.run(redraw, reserve))}</div>`;

  show('New address', redraw => reserved ? result() : form(redraw), { usesLog: false });
}

export function receive() {
  if (!state.balance) return '';
  if (state.wallet.unrecognizedSpends?.length) {
    return html`<section class="receive" aria-labelledby="receive-title">
      <div class="head"><h2 id="receive-title">Receive</h2></div>
      <p class="bad">Don’t pay this federation until the operators resume. Its keys may be stolen.</p></section>`;
  }

  const { addressWarning } = state.wallet;
  let advice = mayReserve() ? 'Reserve a new address for each payment.' : 'No address to show.';
  if (isOffTheLog()) advice = 'This node can’t reserve or list addresses until it’s following the log again.';
  return html`<section class="receive" aria-labelledby="receive-title">
    <div class="head"><h2 id="receive-title">Receive</h2>
      ${isOffTheLog() ? '' : html`<button class="link" @click=${listAddresses}>All addresses…</button>`}</div>
    ${addressWarning ? warningBox(addressWarning) : html`<p class="soft">${advice}</p>`}
    ${mayReserve() ? html`<div class="row"><button @click=${newAddress}>New address…</button></div>` : ''}</section>`;
}
