// How this member reaches the others, and a drawing of that. It does not know their other connections.
import { html, svg } from '../../third_party/lit-html/lit-html.js';
import { isPaused, state } from './state.js';
import { enumText } from './parts.js';

export const isSelf = m => m.name === state.status.self.name;
export const answers = m => ['self', 'direct', 'forwarded'].includes(enumText(m.reachability));
export const holdsUpLog = m => state.status.diagnoses.some(d => ['not_voting', 'deadlock'].includes(d.kind) ? isSelf(m)
  : d.kind === 'stalled' && d.members.some(({ name }) => name === m.name));
export const mark = m => m.role === 'ROLE_DEPARTED' ? '' : !answers(m) ? 'off'
  : holdsUpLog(m) || isPaused(m) ? 'idle' : 'on';

export const PATHS = { direct: 'direct', relayed: 'by a relay', forwarded: 'through members' };
export const pathOf = m => m.reachability === 'REACHABILITY_FORWARDED' ? 'forwarded'
  : m.connection?.path === 'PATH_RELAYED' ? 'relayed' : 'direct';

const MAX_NAMED = 10; // more names would overlap

/** Draws the members on an ellipse, with this member at the left. The list beside it must say the same. */
export function drawing(members) {
  const nodes = members.filter(m => m.role !== 'ROLE_DEPARTED').toSorted((a, b) => isSelf(b) - isSelf(a));
  if (nodes.length < 2 || !isSelf(nodes[0])) return '';
  const places = new Map(nodes.map((m, i) => {
    const angle = 2 * Math.PI * i / nodes.length;
    return [m.name, [170 - 125 * Math.cos(angle), 72 - 46 * Math.sin(angle)]];
  }));
  const reached = nodes.slice(1).filter(answers), isNamed = nodes.length <= MAX_NAMED;
  // The first forwarder has its own line to this member.
  const line = m => svg`<polyline class=${pathOf(m)} points=${[...m.forwarders.length ? m.forwarders : [nodes[0]], m]
    .flatMap(({ name }) => places.get(name) ?? []).join(' ')}></polyline>`;
  const node = m => {
    const [x, y] = places.get(m.name), name = m.displayName.replace(/^(.{9}).{2,}$/s, '$1…');
    return svg`<circle class=${mark(m)} cx=${x} cy=${y} r=${isNamed ? 6 : 3}></circle>
      <text x=${x} y=${y < 71 ? y - 12 : y + 21}>${isNamed ? name : ''}</text>`;
  };
  const key = path => html`<span><svg viewBox="0 0 22 8"><polyline class=${path} points="1 4 21 4"></polyline></svg>
    ${PATHS[path]}</span>`;
  return html`<div class="routes" aria-hidden="true">
    <svg viewBox="0 0 340 144">${reached.map(line)}${nodes.map(node)}</svg>
    <p class="foot">${Object.keys(PATHS).filter(path => reached.some(m => pathOf(m) === path)).map(key)}</p></div>`;
}
