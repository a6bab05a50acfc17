// Receiving addresses. They're only shown on request, because a reserved address may already belong to a payer, who
// would be credited with anyone else's payment to it.
import { html } from '../../third_party/lit-html/lit-html.js';
import { int, sentence } from '../format.js';
import { fundsService, may, newRequestId } from '../api.js';
import { isMember, state } from './state.js';
import { badge, copyButton, foreign, idOf, mono, quoted, scrolling, who } from './parts.js';
import { Attempt, closeButton, show } from './dialog.js';
import { qrCode } from './qr.js';
import { noneKnown } from './outofdate.js';

const LIST_ROWS = 100;

const mayReserve = () => may('ACCESS_LEVEL_PROPOSE') && isMember() && !state.wallet.addressWarning;

const warningBox = warning => html`<p class="note bad-box">${foreign(sentence(warning))}</p>`;

/** Reminds the operator that the addresses given to payers are out of date. */
export const newAddressesNote = () => !state.wallet?.needsNewAddresses ? '' : html`
  <section id="new-addresses" class="note warn-box" aria-labelledby="new-addresses-title">
    <h2 id="new-addresses-title">The treasury key has changed, so give payers new addresses</h2>
    <p>Old addresses still work, but former members may be able to spend what they receive.</p>
    ${mayReserve() ? html`<div class="row"><button @click=${newAddress}>New address…</button></div>` : ''}</section>`;

function keyBadge(address) {
  if (address.retired) return badge('retired', 'warn');
  if (address.old) return badge('old', 'warn');
  return state.wallet?.addressWarning ? '' : badge('current', 'good');
}

const listRow = a => html`<li class="event">
  <div class="title"><span class="grow">${mono(a.address)}</span>${keyBadge(a)}</div>
  <p>Address ${idOf(a.name)} by ${who([a.member])}${a.label ? html`, labeled ${quoted(a.label)}` : ''}.
    ${a.paid ? `Paid in block ${int(a.paidHeight)}.` : noneKnown('payment to it', 'Not paid yet.')}</p></li>`;

/** Lists the addresses that any member has reserved, oldest first. */
function listAddresses() {
  const addresses = [];
  let page = null; // the most recently loaded page
  let error = null;
  let busy = false;

  async function loadMore() {
    if (busy) return;
    busy = true;
    try {
      page = await fundsService.call('ListReceivingAddresses', { pageSize: LIST_ROWS, pageToken: page?.nextPageToken });
      addresses.push(...page.receivingAddresses);
      error = null;
    } catch (e) {
      error = e;
    }
    busy = false;
    redraw();
  }

  const redraw = show('Receiving addresses', () => html`
    ${page?.addressWarning ? warningBox(page.addressWarning) : ''}
    ${addresses.some(a => a.old) ? html`<p class="note warn-box">Don’t hand out old or retired addresses: former
      members may be able to spend what they receive.</p>` : ''}
    ${addresses.length ? scrolling('Addresses', html`<ul>${addresses.map(listRow)}</ul>`) : ''}
    ${page && !addresses.length ? html`<p class="soft">
      ${noneKnown('reserved addresses', 'No addresses have been reserved yet.')}</p>` : ''}
    ${error ? html`<p class="bad" role="alert">Couldn’t load the addresses. ${sentence(error.message)}</p>` : ''}
    <div class="row">${page?.nextPageToken ? html`<button @click=${loadMore}>Show more</button>` : ''}
      ${closeButton()}</div>`);
  loadMore();
}

function newAddress() {
  const attempt = new Attempt();
  const requestId = newRequestId();
  let label = '';
  let reserved;
  const reserve = async () => {
    reserved = await fundsService.call('CreateReceivingAddress', { receivingAddress: { label }, requestId });
  };

  const result = () => state.wallet?.addressWarning ? html`
    ${warningBox(state.wallet.addressWarning)}<div class="row">${closeButton()}</div>` : html`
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
  const advice = mayReserve() ? 'Reserve a new address for each payment.' : 'No address to show.';
  return html`<section class="receive" aria-labelledby="receive-title">
    <div class="head"><h2 id="receive-title">Receive</h2>
      <button class="link" @click=${listAddresses}>All addresses…</button></div>
    ${addressWarning ? warningBox(addressWarning) : html`<p class="soft">${advice}</p>`}
    ${mayReserve() ? html`<div class="row"><button @click=${newAddress}>New address…</button></div>` : ''}</section>`;
}
