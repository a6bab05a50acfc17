// Notes for when the node says that its answers may be out of date. The headline gives the cause, so these don't.
// A node that isn't responding at all is a different case; see isUnresponsive.
import { html } from '../../third_party/lit-html/lit-html.js';
import { int } from '../format.js';
import { state } from './state.js';

const GUIDE = 'https://github.com/frostfed/frostfed/blob/main/docs/operations/reference.md#out-of-date-answers';

export const mayBeOutOfDate = () => Boolean(state.status.staleWarning);

/** Dates figures that were loaded along with wallet, which is null without bitcoin. */
export const asOf = wallet =>
  html`<p class="as-of">May be out of date${wallet ? `: as of block ${int(wallet.height)}` : ''}</p>`;

/** Goes below the heading of every section whose figures come from the log. */
export const outOfDateNote = () => mayBeOutOfDate() ? asOf(state.wallet) : '';

/** Returns text, which says that there are no such things, unless the node may simply not have heard of them. */
export const noneKnown = (things, text) => mayBeOutOfDate() ? `This node doesn’t know of any ${things}.` : text;

/** Explains the notes. An outsider has no figures to mark. */
export const outOfDateHelp = () => !mayBeOutOfDate() || state.status.role === 'ROLE_OUTSIDER' ? '' : html`
  <p id="out-of-date" class="soft">This page shows what this node last knew.
    <a href=${GUIDE} target="_blank">About out-of-date answers</a></p>`;
