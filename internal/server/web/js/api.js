// The API of the member that serves this page: Connect's JSON protocol over fetch.

const MEMBER = 'frostfed.v1.MemberService/', FUNDS = 'frostfed.v1.FundsService/', ADMIN = 'frostfed.v1.AdminService/';
const RIGHTS = ['RIGHT_READ', 'RIGHT_PROPOSE', 'RIGHT_APPROVE', 'RIGHT_ADMIN'];

function headers(type) {
  const token = sessionStorage.getItem('token');
  return { 'Content-Type': type, 'Connect-Protocol-Version': '1', ...(token && { Authorization: `Bearer ${token}` }) };
}

/** An error of a call. Its code is undefined if the member has not answered, and its reason is that of ErrorInfo. */
export class CallError extends Error {
  constructor(status = {}) {
    const info = status.details?.find(d => d.type === 'frostfed.v1.ErrorInfo')?.debug ?? {};
    super((status.message || 'the member has not answered').replace(`; ${info.hint}`, ''));
    Object.assign(this, { code: status.code, reason: info.reason, hint: info.hint });
  }

  /** Whether the call may have taken effect. Only the member's own typed error proves that nothing has changed. */
  get outcomeUnknown() {
    const isDenied = ['unauthenticated', 'permission_denied'].includes(this.code);
    return this.reason ? this.reason === 'REASON_OUTCOME_UNKNOWN' : !isDenied;
  }
}

async function post(path, message, seconds) {
  let response, answer;
  try {
    response = await fetch(path, {
      method: 'POST',
      headers: { ...headers('application/json'), 'Connect-Timeout-Ms': seconds * 1000 },
      body: JSON.stringify(message),
      signal: AbortSignal.timeout((seconds + 2) * 1000), // later than the member, whose error is more informative
    });
    answer = await response.json();
  } catch {
    throw new CallError();
  }
  if (!response.ok) throw new CallError(answer);
  return answer;
}

function service(prefix) {
  /** Calls a method. It throws a CallError. */
  const call = (method, message = {}, seconds = 20) => post(prefix + method, message, seconds);

  /** Calls a List method until its last page, and returns the elements of one field. */
  async function listAll(method, field, message = {}) {
    const all = [];
    let pageToken = '';
    do {
      const page = await call(method, { ...message, pageSize: 500, pageToken });
      all.push(...(page[field] ?? []));
      pageToken = page.nextPageToken;
    } while (pageToken);
    return all;
  }
  return { call, listAll };
}

export const { call, listAll } = service(MEMBER);
export const fundsService = service(FUNDS);

/** Trades the secret in the URL for a token. The secret leaves the URL first, so that no history keeps it. */
export async function logIn() {
  const secret = new URLSearchParams(location.hash.slice(1)).get('t');
  if (!secret) return;
  history.replaceState(null, '', location.pathname);
  sessionStorage.clear();
  const { token, session } = await post(ADMIN + 'TradeSession', { secret }, 20);
  sessionStorage.setItem('token', token);
  sessionStorage.setItem('right', session.right);
}

/** Reports whether the session has a right, such as "RIGHT_APPROVE". It only hides buttons: the member checks. */
export const may = right => RIGHTS.indexOf(sessionStorage.getItem('right')) >= RIGHTS.indexOf(right);

/** Yields events until the stream ends. Each message follows one byte of flags and four bytes of length. */
export async function* events() {
  const body = new Uint8Array([0, 0, 0, 0, 2, ...new TextEncoder().encode('{}')]);
  const response = await fetch(MEMBER + 'StreamEvents',
    { method: 'POST', headers: headers('application/connect+json'), body });
  if (!response.ok) throw new CallError(await response.json());
  const reader = response.body.getReader(), utf8 = new TextDecoder();
  let rest = new Uint8Array();
  for (;;) {
    const { value, done } = await reader.read();
    if (done) return;
    const joined = new Uint8Array(rest.length + value.length);
    joined.set(rest);
    joined.set(value, rest.length);
    rest = joined;
    while (rest.length >= 5) {
      const end = 5 + new DataView(rest.buffer, rest.byteOffset).getUint32(1);
      if (rest.length < end) break;
      const message = JSON.parse(utf8.decode(rest.subarray(5, end))), isLast = rest[0] & 2;
      if (isLast && message.error) throw new CallError(message.error);
      if (isLast) return;
      yield message;
      rest = rest.subarray(end);
    }
  }
}

/** Returns an idempotency key. crypto.randomUUID would need a secure context. */
export const newRequestId = () =>
  Array.from(crypto.getRandomValues(new BigUint64Array(2)), n => n.toString(36)).join('');
