// The dashboard's only modal dialog. The operator confirms every change here, after reading what it will do.
// Confirmations open with "Close" focused, so a stray key press can't change anything.
import { html, render } from '../../third_party/lit-html/lit-html.js';
import { sentence } from '../format.js';
import { CallError, watchChanges } from '../api.js';
import { isUnresponsive, refresh, state } from './state.js';
import { asOf, mayBeOutOfDate } from './outofdate.js';

const dialog = document.getElementById('dialog');
let current = null; // the open dialog's view
let redrawCurrent; // redraws that view
let drawnWarnings; // the result of warnings when it was last drawn

const warnings = () => JSON.stringify([mayBeOutOfDate(), state.wallet?.addressWarning]);

/**
 * Opens the dialog with a view and returns a function that redraws it, unless it has since been replaced. Set usesLog
 * to false if nothing in the view can be out of date.
 */
export function show(title, view, { usesLog = true } = {}) {
  // A dialog doesn't reload its figures, so it keeps its date, and stays marked even if the node recovers.
  const note = asOf(state.wallet);
  let isMarked = false;

  const redraw = () => {
    if (current !== view) return;
    isMarked ||= usesLog && mayBeOutOfDate();
    drawnWarnings = warnings();
    render(html`<h2 id="dialog-title">${title}</h2>${isMarked ? note : ''}${view(redraw)}`, dialog);
  };
  current = view;
  redrawCurrent = redraw;

  render(null, dialog); // clear any input left over from the previous dialog
  redraw();
  if (!dialog.open) dialog.showModal();
  dialog.querySelector('[autofocus]')?.focus();
  return redraw;
}

/** Redraws the open dialog if the node's warnings have changed. */
export function updateDialog() {
  if (dialog.open && warnings() !== drawnWarnings) redrawCurrent();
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
        : sentence(this.error.hint)}</p></div>`;
  }

  /** Returns the submit button. It uses aria-disabled, because a disabled button would lose focus. */
  button(verb, onClick, style = 'main') {
    const label = this.uncertain ? 'Try again' : verb;
    return html`<button class=${style} aria-disabled=${this.busy} @click=${onClick}>
      ${this.busy ? 'Waiting for the node…' : label}</button>`;
  }
}

export const closeButton = (focus = true) => html`<button ?autofocus=${focus} @click=${close}>Close</button>`;

/** Asks the operator to confirm a change. */
export function confirm({ title, body, verb, style, change, usesLog }) {
  const attempt = new Attempt();
  const view = redraw => html`${body}${attempt.view()}
    <div class="row">${closeButton()}${attempt.button(verb, () => attempt.run(redraw, run), style)}</div>`;

  async function run() {
    await change();
    if (current !== view) return; // Another view replaced this one and must stay open.
    close();
    document.getElementById('inbox')?.focus(); // the button that had focus is about to disappear
  }

  show(title, view, { usesLog });
}
