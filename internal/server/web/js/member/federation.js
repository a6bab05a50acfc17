// The members, the routes on which this member reaches them, and the keys.
import { html } from '../../third_party/lit-html/lit-html.js';
import { pips, short } from '../format.js';
import { state } from './state.js';
import { badge, copyButton, enumText, facts, foreign, hex, idOf, mono, quoted, who } from './parts.js';
import { closeButton, show } from './dialog.js';

const isSelf = m => m.name === state.status.self.name;
const answers = m => ['self', 'direct', 'forwarded'].includes(enumText(m.reachability));

const CAUSES = {
  CAUSE_LEFT: 'asked to leave', CAUSE_CHEATED: 'cheated', CAUSE_SILENT: 'offline for too long',
  CAUSE_STALLED: 'stalled a change of members', CAUSE_VOTED_OUT: 'voted out', CAUSE_REPLACED: 'replaced',
  CAUSE_UNBONDED: 'paid no bond',
};

function route(m) {
  if (isSelf(m)) return 'you';
  if (m.role === 'ROLE_DEPARTED') return '';
  if (!answers(m)) return html`<span class="warn">${enumText(m.reachability)}</span>`;
  const ms = parseFloat(m.roundTrip) * 1000, time = isNaN(ms) ? '' : ms < 1 ? ', < 1 ms' : `, ${Math.round(ms)} ms`;
  return html`${m.forwarders.length ? html`through ${who(m.forwarders)}` : 'direct'}${time}`;
}

const memberRow = m => html`<li>
  <span class="dot ${m.role === 'ROLE_DEPARTED' ? '' : answers(m) ? 'on' : 'off'}"></span>
  <span class="grow"><b title=${idOf(m.name)}>${foreign(m.displayName)}</b>
    ${m.role === 'ROLE_MEMBER' ? '' : badge(enumText(m.role))}
    ${m.causes.length ? html`<small>${m.causes.map(c => CAUSES[c] ?? enumText(c)).join(', ')}</small>` : ''}</span>
  <span class="soft">${route(m)}</span></li>`;

export function members() {
  const { threshold, members: committee = [], reachableCount = 0, number = 0 } = state.status.committee ?? {};
  if (!state.members.length) return '';
  const sorted = state.members.toSorted((a, b) => a.displayName.localeCompare(b.displayName));
  return html`<section class="members" aria-labelledby="members-title">
    <div class="head"><h2 id="members-title">Members</h2>
      ${committee.length ? html`<span class="soft">${pips(reachableCount, 0, committee.length, threshold)}
        ${reachableCount} of ${committee.length} online, ${threshold} needed</span>` : ''}</div>
    <ul class="lines">${sorted.map(memberRow)}</ul>
    <p class="foot">Committee ${number} of federation ${short(state.status.federationId, 8, 4)}</p>
  </section>`;
}

export const SUITES = {
  SUITE_BITCOIN: 'Bitcoin (BIP 340)', SUITE_ED25519: 'Ed25519', SUITE_RISTRETTO255: 'ristretto255',
  SUITE_P256: 'P-256', SUITE_SECP256K1: 'secp256k1 (RFC 9591)',
};

const showKey = key => show(html`Key ${quoted(idOf(key.name))}`, () => html`
  ${facts(
    ['Signs', key.kind === 'KIND_TREASURY' ? 'only approved transactions' : 'whatever enough validators approve'],
    ['Scheme', SUITES[key.suite]],
    ['Public key', mono(hex(key.publicKey))],
    key.outputDescriptor && ['Descriptor', mono(key.outputDescriptor)],
    ['First held by', `committee ${key.firstCommittee}`])}
  <div class="row">${copyButton('Copy the public key', hex(key.publicKey))}${closeButton()}</div>`);

const keyRow = key => html`<li>
  <span class="grow">${key.state === 'STATE_USABLE'
    ? html`<button class="link" @click=${() => showKey(key)}>${foreign(idOf(key.name))}</button>`
    : html`<b>${foreign(idOf(key.name))}</b>
      ${badge(enumText(key.state), key.state === 'STATE_RETIRED' ? '' : 'act')}`}</span>
  <span class="soft">${key.kind === 'KIND_TREASURY' ? 'treasury' : SUITES[key.suite]}${
    key.majority ? ', majority' : ''}${key.once ? ', signs once' : ''}</span></li>`;

export const keys = () => !state.keys.length ? '' : html`<section class="keys" aria-labelledby="keys-title">
  <div class="head"><h2 id="keys-title">Keys</h2></div>
  <ul class="lines">${state.keys.map(keyRow)}</ul></section>`;
