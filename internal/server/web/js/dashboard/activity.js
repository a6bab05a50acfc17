// Finished proposals and signing requests, for as long as the node retains them.
import { html } from '../../third_party/lit-html/lit-html.js';
import { dateTime, sentence } from '../format.js';
import { state } from './state.js';
import { badge, enumText, foreign, hex, idOf, mono, moreButton, quoted, shownRows, who } from './parts.js';
import { reasons } from './inbox.js';
import { titleOf } from './review.js';
import { requestTitle, verdicts } from './signing.js';
import { noneKnown, outOfDateNote } from './outofdate.js';

const TONES = {
  STATE_APPROVED: 'good',
  STATE_SIGNED: 'good',
  STATE_REFUSED: 'warn',
  STATE_EXPIRED: 'warn',
  STATE_FAILED: 'warn',
};

const MAX_SUBJECT = 300; // characters of base64

// The log has no clock, so this node only knows when it saw something end.
const row = (item, title, details) => html`<li class="event">
  <div class="title"><span class="grow"><b>${title}</b> ${badge(enumText(item.state), TONES[item.state])}</span>
    ${item.endTime ? html`<time class="soft" datetime=${item.endTime}>seen ${dateTime(item.endTime)}</time>` : ''}</div>
  ${details}</li>`;

const voters = (vote, members) => members.length ? html`${who(members)} voted ${vote}. ` : '';

function proposal(p) {
  const author = p.author ? html`by ${who([p.author])}` : 'opened automatically';
  return row(p, titleOf(p), html`<p>Proposal ${idOf(p.name)} ${author}.
    ${voters('yes', p.yesVoters)}${voters('no', p.noVoters)}${reasons(p)}</p>`);
}

/** Shows what was signed, or the command that does if it's long or this session may not read it. */
function signed(r) {
  const message = (r.bip340 ?? r.bip322 ?? r.rfc9591)?.message;
  if (message === undefined || message.length > MAX_SUBJECT) {
    return html`To see what was signed, run <code>frostfed sign show ${idOf(r.name).slice(0, 12)}</code>`;
  }

  const bytes = Uint8Array.from(atob(message), c => c.charCodeAt(0));
  const text = new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes);
  const isBinary = r.bip340 || /[\0\ufffd]/.test(text);
  return isBinary ? html`Signed the bytes ${mono(hex(message))}` : html`Signed ${quoted(text)}`;
}

function request(r) {
  const reference = r.reference ? html` for ${quoted(r.reference)}` : '';
  const outcome = r.state === 'STATE_SIGNED' ? signed(r)
    : html`${foreign(sentence(r.failure))} A signature may still exist.`;
  return row(r, requestTitle(r), html`<p>Request ${idOf(r.name).slice(0, 12)}${reference}. ${verdicts(r)}</p>
    <p>${outcome}</p>`);
}

export function activity() {
  if (state.status.role === 'ROLE_OUTSIDER') return '';

  const rows = shownRows('activity').map(item => item.name.startsWith('proposals/') ? proposal(item) : request(item));
  const none = noneKnown('recent activity', 'No recent activity.');
  return html`<section id="activity" aria-labelledby="activity-title">
    <div class="head"><h2 id="activity-title">Recent activity</h2></div>
    ${outOfDateNote()}
    ${rows.length ? html`<ul>${rows}</ul>` : html`<p class="none">${none}</p>`}
    ${moreButton('activity')}
    <p class="foot">This node keeps finished proposals for up to 7 days, and its own signing requests for about a day.
      Other members’ finished signing requests aren’t kept. Times are when this node learned of the outcome, which is
      later if it was offline. A signature can finish before this node hears of every approval.</p></section>`;
}
