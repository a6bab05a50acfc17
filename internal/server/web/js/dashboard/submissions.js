// What the operator has submitted on this node that hasn't reached the log. It appears in no other list.
import { html } from '../../third_party/lit-html/lit-html.js';
import { capital, dateTime, plural } from '../format.js';
import { state } from './state.js';
import { foreign } from './parts.js';

const submission = s => html`<li class="payout">
  ${s.payoutId ? html`<b>${foreign(s.payoutId)}</b>` : ''}<div>${foreign(capital(s.description))}</div>
  <p>Submitted ${dateTime(s.createTime)}</p></li>`;

export function submissions() {
  const { submissions: all = [], omittedSubmissionCount: omitted } = state.status;
  if (!all.length) return '';

  return html`<section id="submissions" class="note info-box" aria-labelledby="submissions-title">
    <h2 id="submissions-title">Submitted on this node, but not in the log yet</h2>
    <p>They can still enter the log, and proposals will then need the usual votes. A restart may drop them,
      so repeat them if you restart. Don’t pay these payouts another way.</p>
    <ul>${all.map(submission)}</ul>
    ${omitted ? html`<p class="foot">And ${plural(omitted, 'later submission')}.</p>` : ''}</section>`;
}
