// The dashboard's only modal dialog. The operator confirms every change here, after reading what it will do.
// Confirmations open with "Close" focused, so a stray key press can't change anything.
import { html, render } from '../../third_party/lit-html/lit-html.js';
import { sentence } from '../format.js';
import { CallError, fundsService, watchChanges } from '../api.js';
import { isUnresponsive, refresh, state } from './state.js';
import { scrolling } from './parts.js';
import { asOf, mayBeOutOfDate } from './outofdate.js';

const SETTLE_MS = 500; // how long a new view ignores the pointer
const LIST_ROWS = 100; // how many more matches a search looks for at a time

const dialog = document.getElementById('dialog');
let current = null; // the open dialog's view
let updateCurrent; // brings that view up to date
let shownAt = 0; // when that view, or its submit button, appeared

// A button can appear under the pointer, where it would get a click that was meant for whatever was there before. The
// detail counts consecutive clicks, and is 0 for the keyboard.
dialog.addEventListener('click', event => {
  const isStray = event.detail > 1 || (event.detail === 1 && performance.now() - shownAt < SETTLE_MS);
  if (isStray && event.target.closest('button')) event.stopPropagation();
}, { capture: true });

// Enter in a field submits its form. A held key must not go on to press a button in the next view.
dialog.addEventListener('keydown', event => {
  if (event.key !== 'Enter' || event.isComposing || event.target.matches('textarea')) return;

  const isInField = event.target.matches('input');
  if (isInField || event.repeat) event.preventDefault();
  if (isInField && !event.repeat) dialog.querySelector('button.main')?.click();
});

const focusDefault = () => dialog.querySelector('[autofocus]')?.focus();

/**
 * Opens the dialog with a view and returns a function that redraws it, unless it has since been replaced. Set usesLog
 * to false if nothing in the view can be out of date. reload, if given, is called whenever the page updates, and
 * onEscape if the view is dismissed without a button.
 */
export function show(title, view, { usesLog = true, reload, onEscape } = {}) {
  // A dialog that doesn't reload its figures keeps its date, and stays marked even if the node recovers.
  const firstNote = asOf(state.wallet);
  let note = '';

  const redraw = () => {
    if (current !== view) return;
    if (usesLog && mayBeOutOfDate()) note = reload ? asOf(state.wallet) : firstNote;
    render(html`<h2 id="dialog-title">${title}</h2>${note}${view(redraw)}`, dialog);
    if (dialog.open && !dialog.contains(document.activeElement)) focusDefault(); // the focused element was removed
  };
  current = view;
  updateCurrent = () => {
    redraw();
    reload?.();
  };
  shownAt = performance.now();
  dialog.oncancel = event => event.target === dialog ? onEscape?.() : undefined; // a file picker sends this event too

  render(null, dialog); // clear any input left over from the previous dialog
  updateCurrent();
  if (!dialog.open) dialog.showModal();
  focusDefault();
  return redraw;
}

export function updateDialog() {
  if (state.denied) dialog.close();
  if (dialog.open) updateCurrent();
}

/** Whether the dialog is open with this view. */
export const isShown = view => dialog.open && current === view;

export const close = () => dialog.close();

/**
 * An Attempt makes a change and remembers how it failed. It only says that nothing was changed if the node refused
 * every call that it sent, including those of earlier tries.
 */
export class Attempt {
  busy = false;
  error = null;
  uncertain = false; // set by an error after any call that may have taken effect
  #mayHaveChanged = watchChanges();

  async run(redraw, change) {
    if (this.busy) return;
    if (isUnresponsive()) {
      this.error = new CallError({ message: 'the node isn’t responding, so this dialog may be out of date' });
      return redraw();
    }

    this.busy = true;
    this.error = null;
    redraw();
    try {
      await change();
    } catch (e) {
      if (!(e instanceof CallError)) console.error(e);
      this.uncertain = await this.#mayHaveChanged();
      this.error = e;
    } finally {
      this.busy = false;
      redraw();
      refresh();
    }
  }

  /** Shows the latest error, if any. advice tells the operator what to do if the outcome is unknown. */
  view(advice = 'Check the dashboard or try again. It’s safe to retry.') {
    if (!this.error) return '';
    return html`<div class="note ${this.uncertain ? 'warn-box' : 'bad-box'}" role="alert">
      <h3>${this.uncertain ? 'The outcome is unknown' : 'Nothing was changed'}</h3>
      <p>${sentence(this.error.message)} ${this.uncertain ? html`The action may have taken effect, or still could.
        ${advice}`
        : sentence(this.error.hint || 'check the dashboard and try again')}</p></div>`;
  }

  /** Returns the submit button. It uses aria-disabled, because a disabled button would lose focus. */
  button(verb, onClick, style = 'main') {
    const label = this.uncertain ? 'Try again' : verb;
    return html`<button class=${style} aria-disabled=${this.busy} @click=${onClick}>
      ${this.busy ? 'Waiting for the node…' : label}</button>`;
  }
}

export const closeButton = (focus = true) => html`<button ?autofocus=${focus} @click=${close}>Close</button>`;

/** Returns a note that explains why a dialog doesn't offer its change. */
export const obstacleNote = (heading, text = '', tone = '') =>
  html`<div class="note ${tone}" role="status"><h3>${heading}</h3>${text ? html`<p>${text}</p>` : ''}</div>`;

/**
 * Asks the operator to decide about a subject, such as a proposal, that can change while the dialog is open. load
 * returns its latest version, and subject is the one to show until then, if any. describe turns it into an offer:
 *
 * - body, and the submit button's verb, style and change.
 * - obstacle: a note that replaces the submit button.
 * - concerns: a list of { key, text } that could change the operator's mind. If it's set, the subject is loaded again
 *   just before the change. A key that appears after the dialog opened holds the change until it's acknowledged.
 *
 * back adds a button that calls it, advice is for Attempt.view, and usesLog and onEscape are for show.
 */
export function decide({ title, subject, load, describe, back, advice, usesLog, onEscape }) {
  const attempt = new Attempt();
  let offer; // what's on screen; written by view
  let read; // the keys of the concerns that were there at first or have been acknowledged
  let failure = null; // the last load's error
  let latest = null; // the newest load that's still running; older ones are discarded

  const unread = ({ concerns = [] }) => concerns.filter(c => !read.has(c.key));

  async function reload() {
    const loading = load(subject);
    latest = loading;
    try {
      const loaded = await loading;
      if (latest !== loading) return;
      subject = loaded;
      failure = null;
    } finally {
      if (latest === loading) latest = null;
    }
  }

  async function poll() {
    if (latest || attempt.busy) return;

    const before = offer;
    await reload().catch(e => failure = e);
    if (!isShown(view)) return;
    redraw();
    if (!offer) return;

    if (offer.verb !== before?.verb) shownAt = performance.now();
    const hasNews = !before || unread(offer).length > unread(before).length || (offer.obstacle && !before.obstacle);
    if (hasNews && (offer.verb || offer.obstacle)) showButtons();
  }

  /** Scrolls to the end of the dialog, where the news is, and keeps a click or key that's under way from acting. */
  function showButtons() {
    shownAt = performance.now();
    focusDefault();
    dialog.scrollTop = dialog.scrollHeight;
  }

  function acknowledge() {
    for (const { key } of offer.concerns) read.add(key);
    redraw();
    showButtons();
  }

  // After an unknown outcome, the obstacle may be our own change, and only a retry can confirm that.
  const isBlocked = ({ obstacle }) => obstacle && !attempt.uncertain;

  async function submit() {
    const { change, concerns } = offer;
    if (concerns) {
      await reload();
      redraw();
      if (current !== view) return;
      if (isBlocked(offer) || unread(offer).length) return showButtons();
    }

    await change();
    if (current !== view) return; // Another view replaced this one and must stay open.
    close();
    document.getElementById('inbox')?.focus(); // the button that had focus is about to disappear
  }

  function view() {
    const problem = failure ? html`<p class="bad">Couldn’t get the latest from the node.
      ${sentence(failure.message)} The dashboard will keep trying.</p>` : '';
    if (subject) {
      offer = describe(subject);
      read ??= new Set(offer.concerns?.map(c => c.key));
    }

    const news = offer && !isBlocked(offer) ? unread(offer) : [];
    let button = '';
    if (news.length) {
      button = html`<button @click=${acknowledge}>I’ve read this</button>`;
    } else if (offer?.verb && !isBlocked(offer)) {
      button = attempt.button(offer.verb, () => attempt.run(redraw, submit), offer.style);
    }

    return html`${offer?.body ?? (failure ? '' : html`<p class="soft">Loading…</p>`)}${problem}${offer?.obstacle}
      ${news.length ? html`<div class="note warn-box" role="alert"><h3>This changed while the dialog was open</h3>
        <ul>${news.map(c => html`<li>${c.text}</li>`)}</ul></div>` : ''}
      ${attempt.view(advice)}
      <div class="row">${back && !attempt.busy && !attempt.uncertain ? html`<button @click=${back}>Back</button>` : ''}
        ${closeButton()}${button}</div>`;
  }

  const redraw = show(title, view, { usesLog, onEscape, reload: poll });
}

/** Asks the operator to confirm a change that only depends on the page's state. body is a function of that state. */
export const confirm = ({ title, body, usesLog, ...offer }) => decide({
  title,
  usesLog,
  subject: state,
  load: async () => state,
  describe: () => ({ ...offer, body: body() }),
});

/** Lists a collection of the funds service, newest first. It only shows the items whose texts contain query. */
export function search(collection, query = '') {
  const { title, method, field, hint, textsOf, list, notes, none } = collection;
  const items = [];
  let typed = query;
  let page = null; // the most recently loaded page
  let error = null;
  let busy = false;

  const matches = item => textsOf(item).join('\n').toLowerCase().includes(query.toLowerCase());

  async function loadMore() {
    if (busy) return;
    busy = true;
    error = null;
    redraw();

    const wanted = items.length + LIST_ROWS;
    try {
      do {
        const pageToken = page?.nextPageToken;
        page = await fundsService.call(method, { newestFirst: true, pageSize: LIST_ROWS, pageToken });
        items.push(...page[field].filter(matches));
      } while (page.nextPageToken && items.length < wanted && isShown(view));
    } catch (e) {
      error = e;
    }
    busy = false;
    redraw();
  }

  const view = () => html`
    <label>Search <small>${hint}</small>
      <input type="search" autofocus spellcheck="false" .value=${query} @input=${e => typed = e.target.value}></label>
    ${notes?.(items)}${items.length ? scrolling(title, list(items)) : ''}
    ${busy || (page && !error && !items.length) ? html`<p class="soft">${busy ? 'Loading…' : none(query)}</p>` : ''}
    ${error ? html`<p class="bad" role="alert">Couldn’t load the list. ${sentence(error.message)}
      ${sentence(error.hint)}</p>` : ''}
    <div class="row">${!error && !page?.nextPageToken ? ''
      : html`<button @click=${loadMore}>${error ? 'Try again' : 'Show more'}</button>`}
      ${closeButton(false)}<button class="main" @click=${() => search(collection, typed.trim())}>Search</button></div>`;
  const redraw = show(title, view);
  loadMore();
}
