// The API of the member that serves this page: Connect's JSON over fetch. No library is needed for that.
const service = 'frostfed.v1.MemberService/';
const headers = type => ({ 'Content-Type': type, 'Connect-Protocol-Version': '1', ...(sessionStorage.getItem('token') && { Authorization: `Bearer ${sessionStorage.getItem('token')}` }) });

/** An error of the API: its code, and what a person can do about it. */
function failure(e) {
  const hint = e.details?.find(d => d.type === 'frostfed.v1.Hint')?.debug?.text;
  const text = (e.message || 'the member refuses this').replace(`; ${hint}`, ''); // the text has the hint, too
  return Object.assign(new Error(text), { code: e.code ?? 'unknown', hint });
}

/** Calls a method. Without an answer it throws an error without a code, after 10 seconds at the latest. */
export async function call(method, message = {}) {
  const r = await fetch(service + method, { method: 'POST', headers: headers('application/json'), body: JSON.stringify(message), signal: AbortSignal.timeout(10000) });
  const answer = await r.json();
  if (!r.ok) throw failure(answer);
  return answer;
}

/** Trades the secret of the address for a token, once. The secret leaves the address first, so that no history has it. */
export async function enter() {
  const secret = new URLSearchParams(location.hash.slice(1)).get('t');
  if (!secret) return;
  history.replaceState(null, '', location.pathname);
  sessionStorage.removeItem('token');
  sessionStorage.setItem('token', (await call('TradeSession', { secret })).token);
}

/** Yields events until the stream ends. Each message has one byte of flags and four of its length in front. */
export async function* events(request) {
  const body = new TextEncoder().encode('\0\0\0\0\0' + JSON.stringify(request)); // ASCII
  new DataView(body.buffer).setUint32(1, body.length - 5);
  const r = await fetch(service + 'StreamEvents', { method: 'POST', headers: headers('application/connect+json'), body });
  if (!r.ok) throw failure(await r.json());
  const reader = r.body.getReader(), utf8 = new TextDecoder();
  let rest = new Uint8Array();
  for (;;) {
    const { value, done } = await reader.read();
    if (done) return;
    const all = new Uint8Array(rest.length + value.length);
    all.set(rest); all.set(value, rest.length); rest = all;
    while (rest.length >= 5) {
      const end = 5 + new DataView(rest.buffer, rest.byteOffset).getUint32(1);
      if (rest.length < end) break;
      const message = JSON.parse(utf8.decode(rest.subarray(5, end)));
      if (rest[0] & 2) { if (message.error) throw failure(message.error); return; }
      yield message;
      rest = rest.slice(end);
    }
  }
}
