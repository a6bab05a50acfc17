// This node's routes to the other members, and a diagram of them. Connections between other members aren't known.
import { html, svg } from '../../third_party/lit-html/lit-html.js';
import { isPaused, state } from './state.js';
import { enumText } from './parts.js';

export const isSelf = m => m.name === state.status.self.name;
export const isReachable = m => ['self', 'direct', 'forwarded'].includes(enumText(m.reachability));

/** Whether a diagnosis reports that the member isn't voting in consensus. */
export const isNotVoting = m => state.status.diagnoses.some(d => {
  if (['not_voting', 'deadlock'].includes(d.kind)) return isSelf(m);
  return d.kind === 'stalled' && d.members.some(({ name }) => name === m.name);
});

/** Whether the member reports a problem with its Bitcoin node. */
export const hasOutage = m => ['OUTAGE_BEHIND', 'OUTAGE_UNUSABLE'].includes(m.bitcoinNodeOutage);

/** Returns the CSS class of a member's dot. */
export function mark(m) {
  if (m.role === 'ROLE_DEPARTED') return '';
  if (!isReachable(m)) return 'off';
  if (isNotVoting(m) || isPaused(m) || hasOutage(m)) return 'idle';
  return 'on';
}

const PATHS = ['direct', 'relayed', 'forwarded'];

/** Returns one of PATHS, which is also a CSS class. */
export function pathOf(m) {
  if (m.reachability === 'REACHABILITY_FORWARDED') return 'forwarded';
  if (m.connection?.path === 'PATH_RELAYED') return 'relayed';
  return 'direct';
}

const MAX_NAMED = 10; // more names would overlap

const ELLIPSE = { x: 170, y: 72, radiusX: 125, radiusY: 46 };

/**
 * Draws the members on an ellipse, with this node on the left. Screen readers skip the drawing, so the list next to it
 * must give the same information.
 */
export function drawing(members) {
  const nodes = members.filter(m => m.role !== 'ROLE_DEPARTED').toSorted((a, b) => isSelf(b) - isSelf(a));
  if (nodes.length < 2 || !isSelf(nodes[0])) return '';

  const places = new Map(nodes.map((m, i) => {
    const angle = 2 * Math.PI * i / nodes.length;
    const x = ELLIPSE.x - ELLIPSE.radiusX * Math.cos(angle);
    const y = ELLIPSE.y - ELLIPSE.radiusY * Math.sin(angle);
    return [m.name, [x, y]];
  }));
  const reached = nodes.slice(1).filter(isReachable);
  const isNamed = nodes.length <= MAX_NAMED;
  const usedPaths = PATHS.filter(path => reached.some(m => pathOf(m) === path));

  const line = m => {
    // Start a forwarded route at its first forwarder, which already has its own line to this node.
    const before = m.forwarders.length ? m.forwarders : [nodes[0]];
    const points = [...before, m].flatMap(({ name }) => places.get(name) ?? []);
    return svg`<polyline class=${pathOf(m)} points=${points.join(' ')}></polyline>`;
  };
  const node = m => {
    const [x, y] = places.get(m.name);
    const name = m.displayName.replace(/^(.{9}).{2,}$/s, '$1…'); // at most ten characters
    const isInUpperHalf = y < ELLIPSE.y - 1;
    return svg`<circle class=${mark(m)} cx=${x} cy=${y} r=${isNamed ? 6 : 3}></circle>
      <text x=${x} y=${isInUpperHalf ? y - 12 : y + 21}>${isNamed ? name : ''}</text>`;
  };
  const legend = path => html`<span><svg viewBox="0 0 22 8"><polyline class=${path} points="1 4 21 4"></polyline></svg>
    ${path}</span>`;

  return html`<div class="routes" aria-hidden="true">
    <svg viewBox="0 0 340 144">${reached.map(line)}${nodes.map(node)}</svg>
    <p class="foot">${usedPaths.map(legend)}</p></div>`;
}
