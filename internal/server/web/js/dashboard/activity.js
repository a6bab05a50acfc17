// Finished proposals and signing requests, for as long as the node retains them.
import { html } from '../../third_party/lit-html/lit-html.js';
import { dateTime, sentence } from '../format.js';
import { showActivityRows, state } from './state.js';
import { badge, enumText, foreign, idOf, moreButton, quoted, who } from './parts.js';
import { titleOf } from './review.js';
import { requestTitle } from './signing.js';
import { noneKnown, outOfDateNote } from './outofdate.js';

const TONES = {
  STATE_APPROVED: 'good',
  STATE_SIGNED: 'good',
  STATE_REFUSED: 'warn',
  STATE_EXPIRED: 'warn',
  STATE_FAILED: 'warn',
};

const row = (item, title, origin, details) => html`<li class="event">
  <div class="title"><span class="grow"><b>${title}</b> ${badge(enumText(item.state), TONES[item.state])}</span>
    ${item.endTime ? html`<time class="soft" datetime=${item.endTime}>${dateTime(item.endTime)}</time>` : ''}</div>
  <p>${origin} ${details}</p>
  ${item.failure ? html`<p>${foreign(sentence(item.failure))}</p>` : ''}</li>`;

const voters = (vote, members) => members.length ? html`${vote} from ${who(members)}. ` : '';

function proposal(p) {
  const author = p.author ? html`by ${who([p.author])}` : 'opened automatically';
  return row(p, titleOf(p), html`Proposal ${idOf(p.name)} ${author}.`, html`
    ${voters('Yes', p.yesVoters)}${voters('No', p.noVoters)}
    ${p.state === 'STATE_UNKNOWN' ? 'This node missed the outcome. Ask another member.' : ''}`);
}

function request(r) {
  const answered = answer => r.verdicts.filter(v => v.answer === answer).map(v => v.member);
  const reference = r.reference ? html` for ${quoted(r.reference)}` : '';
  return row(r, requestTitle(r), html`Request ${idOf(r.name).slice(0, 12)}${reference}.`, html`
    ${voters('Yes', answered('ANSWER_APPROVE'))}${voters('No', answered('ANSWER_REFUSE'))}
    ${r.state === 'STATE_SIGNED' ? '' : 'A signature may still exist.'}`);
}

export function activity() {
  if (state.status.role === 'ROLE_OUTSIDER') return '';

  const { items, hasMore } = state.activity;
  const rows = items.map(item => item.name.startsWith('proposals/') ? proposal(item) : request(item));
  const none = noneKnown('recent activity', 'No recent activity.');
  return html`<section id="activity" aria-labelledby="activity-title">
    <div class="head"><h2 id="activity-title">Recent activity</h2></div>
    ${outOfDateNote()}
    ${rows.length ? html`<ul>${rows}</ul>` : html`<p class="none">${none}</p>`}
    ${hasMore ? moreButton(state.activityRows, 'proposal list --all', showActivityRows) : ''}
    <p class="foot">This node keeps finished proposals for up to 7 days, and its own signing requests for about a day.
      Other members’ finished signing requests aren’t kept.</p></section>`;
}
