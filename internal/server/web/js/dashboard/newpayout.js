// The payout forms. The node parses and checks the list, and then the operator confirms the result. A payment to a
// single address is sent as a one-row list, so both forms share everything after the input.
import { html } from '../../third_party/lit-html/lit-html.js';
import { btc, plural, sentence } from '../format.js';
import { call, fundsService, may, newRequestId } from '../api.js';
import { state } from './state.js';
import { enumText, facts, foreign, idOf, payeeTable, quoted, sum, until } from './parts.js';
import { Attempt, closeButton, isShown, show } from './dialog.js';
import { warnings } from './review.js';
import { conflict } from './inbox.js';

const MAX_FILE = 1 << 20; // bitcoin.MaxListFile
const EXAMPLE = 'id,week 47\naddress,btc\nbc1q…,0.25';

/** Builds a one-row list from an address and an amount with a unit. Throws if either is missing. */
function oneRowList({ address, amount }) {
  if (!address.trim()) throw new Error('enter the address to pay');

  // The quotes keep a comma in the address from adding a column.
  const payee = `"${address.trim().replaceAll('"', '""')}"`;
  const text = amount.trim().toLowerCase();
  if (text === 'rest') return `address,sats\n${payee},rest`;

  // This only splits off the unit. The node checks the number.
  const [, number, unit] = /^(\d[\d.e-]*) ?(btc|sats?)$/.exec(text) ?? [];
  if (!unit) throw new Error('the amount needs a number and a unit, such as “0.25 btc” or “25000 sat”');
  if (Number(number) === 0) throw new Error('the amount is zero');
  return `address,${unit}\n${payee},${number}`;
}

/** Reads a text file as the CLI does. Unlike File.text, FileReader recognizes the UTF-16 that spreadsheets write. */
const readText = file => new Promise((resolve, reject) => {
  const reader = new FileReader();
  reader.onload = () => resolve(reader.result);
  reader.onerror = () => reject(reader.error);
  reader.readAsText(file);
});

/** Opens the payout form. kind is 'address' or 'list'. */
export const newPayout = kind => edit({ kind, payoutId: '', text: '', address: '', amount: '' });

/** Asks for the payees. draft preserves the input when the operator goes back from the review step. */
function edit(draft) {
  const isList = draft.kind === 'list';
  let problems = [];
  let busy = false;

  async function read(event) {
    const [file] = event.target.files;
    if (!file) return;

    if (file.size > MAX_FILE) {
      problems = [{ description: 'the file is too large for a payout list' }];
      draft.text = '';
    } else {
      problems = [];
      draft.text = await readText(file);
    }
    document.getElementById('list-text').value = draft.text;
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
        const checked = await fundsService.call('CheckPayout', { payoutId, order });
        // The operator may have closed the form during the calls.
        const isStillOpen = isShown(view);
        if (isStillOpen) review(draft, { payoutId, order }, checked);
      }
    } catch (e) {
      problems = [{ description: e.message }];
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
    <label>List <small>CSV or JSON. Paste it or choose a file. Labels are ignored.</small>
      <textarea id="list-text" rows="7" spellcheck="false" placeholder=${EXAMPLE} .value=${draft.text}
        @input=${e => draft.text = e.target.value}></textarea></label>
    <input type="file" aria-label="Payout list file" accept=".csv,.json,.txt" @change=${read}>`;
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
    ${problems.length ? html`<div class="note bad-box" role="alert"><h3>Nothing was proposed</h3>
      <ul>${problems.map(p => html`<li>${p.line ? html`<b>Line ${p.line}:</b>` : ''} ${foreign(sentence(p.description))}
        ${p.hint ? html`<span class="soft">${sentence(p.hint)}</span>` : ''}</li>`)}</ul></div>` : ''}
    <div class="row">${closeButton(false)}
      <button class="main" aria-disabled=${busy} @click=${check}>Check the ${isList ? 'list' : 'payout'}</button>
    </div>`;
  const redraw = show(isList ? 'Pay a list' : 'Pay an address', view, { usesLog: false });
}

/** Explains why the list can't be proposed or doesn't need to be. Returns undefined otherwise. */
function obstacle(checked) {
  const open = state.proposals.find(p => p.name === checked.proposal);
  if (checked.outcome === 'OUTCOME_ACCEPTED') {
    return html`<div class="note" role="status"><h3>The members already approved this list</h3>
      <p>Its state is “${enumText(checked.payout.state)}”. It won’t be paid again.</p></div>`;
  }
  if (checked.refusal) {
    const heading = checked.payout ? 'This payout ID is already in use' : 'This node refuses the list';
    return html`<div class="note bad-box" role="alert"><h3>${heading}</h3>
      <p>${foreign(sentence(checked.refusal))}</p><p>${sentence(checked.refusalInfo.hint)}</p></div>`;
  }
  if (open?.ownVote === 'VOTE_YES') {
    return html`<div class="note" role="status"><h3>You already approved this list</h3>
      <p>Proposal ${idOf(open.name)} is waiting for the other members.</p></div>`;
  }
}

/** Shows the list as the node parsed it, and offers to submit it. checked is the CheckPayout response. */
function review(draft, createPayout, checked) {
  const { payoutId, order } = createPayout;
  const payees = checked.payees ?? order.payees ?? [];
  const total = sum(payees.map(p => p.amountSat));
  const attempt = new Attempt();
  const requestId = newRequestId();
  const blocked = obstacle(checked);
  const votes = may('ACCESS_LEVEL_APPROVE');
  const canSend = !blocked && (votes || !checked.proposal);
  const proposeVerb = votes ? 'Propose and approve' : 'Propose';
  const verb = checked.proposal ? 'Approve' : proposeVerb;

  async function send() {
    const proposal = votes ? await call('Approve', { proposal: { createPayout } })
      : await call('CreateProposal', { proposal: { createPayout }, requestId });

    const outcome = proposal.state === 'STATE_OPEN'
      ? `is open and will be paid once ${state.status.committee.threshold} members approve it`
      : `ended as “${enumText(proposal.state)}”`;
    // Another proposal can pay the same ID. The call above succeeded, so this one must not make it look failed.
    const now = proposal.state === 'STATE_OPEN' ? {}
      : await fundsService.call('CheckPayout', createPayout).catch(() => ({}));
    show(html`Payout ${quoted(payoutId)}`, () => html`
      <p role="status">${proposal.name ? `Proposal ${idOf(proposal.name)}` : 'An earlier proposal'} ${outcome}.
        ${foreign(proposal.failure ?? '')}</p>
      ${now.outcomeDescription ? html`<p>${sentence(now.outcomeDescription)}</p>` : ''}
      <div class="row">${closeButton()}</div>`);
  }

  show(html`Pay ${quoted(payoutId)}?`, redraw => html`
    ${facts(
      ['Amount', html`<b>${btc(total)}</b>
        to ${plural(payees.length, 'address', 'addresses')}`],
      order.restAddress && ['Plus', html`<b class="warn">the rest of the treasury</b>`],
      !blocked && Number(checked.feeSat) &&
        ['Fee', html`about ${btc(checked.feeSat)} initially, paid by the federation`])}
    ${payeeTable('Payees', payees, order.restAddress)}
    ${checked.conflicts.map(conflict)}
    ${blocked ?? html`
      ${checked.proposal ? html`<p>Proposal ${idOf(checked.proposal)} contains exactly the same list.</p>` : ''}
      ${checked.warnings.length ? html`<div class="note warn-box">${warnings(checked.warnings)}</div>` : ''}
      ${checked.ownWait ? html`<p class="warn">This node can’t vote right away. ${until(checked.ownWait)}</p>` : ''}`}
    ${attempt.view('It’s safe to try again. Never send this list under another payout ID: both could be paid.')}
    <div class="row">
      ${attempt.busy || attempt.uncertain ? '' : html`<button @click=${() => edit(draft)}>Back</button>`}
      ${closeButton()}
      ${canSend ? attempt.button(verb, () => attempt.run(redraw, send)) : ''}</div>`);
}
