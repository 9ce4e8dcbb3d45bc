// Requests to the server. The tab stores its key; the link's secret is removed from the address at once.

const KEY = "pcsx-key";
let key = null;

export class Refusal extends Error {
  constructor(body, status) {
    super(body.error?.message ?? "the server did not respond");
    this.hint = body.error?.hint ?? "";
    this.status = status;
  }
}

// A link to a service opens a new tab, which gets the key from a tab that is logged in.
const tabs = new BroadcastChannel(KEY);
const BORROW_TIMEOUT_MS = 700;

function borrowSession() {
  tabs.postMessage("");
  return new Promise((done) => {
    tabs.onmessage = ({data}) => { if (data) done(data); };
    setTimeout(done, BORROW_TIMEOUT_MS, null);
  });
}

// Log in. Return the rights of this tab, or null if it needs a new link.
// The key of a permanent link (`lasts`) is kept when the browser closes.
export async function enter() {
  const link = location.hash.slice(1);
  let session = null;
  if (link) {
    const response = await fetch("enter", {method: "POST", body: JSON.stringify({link})});
    history.replaceState(null, "", location.pathname + location.search);
    if (response.ok) session = await response.text();
  }
  session ??= sessionStorage.getItem(KEY) ?? localStorage.getItem(KEY) ?? await borrowSession();
  if (!session) return null;
  const rights = JSON.parse(session);
  (rights.lasts ? localStorage : sessionStorage).setItem(KEY, session);
  key = rights.key;
  tabs.onmessage = ({data}) => { if (!data && key) tabs.postMessage(session); };
  return rights;
}

export function leave() {
  key = null;
  sessionStorage.removeItem(KEY);
  localStorage.removeItem(KEY);
}

async function request(path, options = {}) {
  return fetch(path, {...options, headers: {Authorization: `Bearer ${key}`}, cache: "no-store"});
}

export async function ask(path, value, signal) {
  const options = value === undefined ? {signal} : {method: "POST", body: JSON.stringify(value), signal};
  const response = await request(path, options);
  const body = await response.json();
  if (!response.ok) throw new Refusal(body, response.status);
  return body;
}

// Call *onUpdate* with each line of the stream, until it ends.
export async function follow(onUpdate, signal) {
  const response = await request("events", {signal});
  if (!response.ok) throw new Refusal(await response.json(), response.status);
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let partialLine = "";
  for (;;) {
    const {value, done} = await reader.read();
    if (done) return;
    const lines = (partialLine + value).split("\n");
    partialLine = lines.pop();
    for (const line of lines) onUpdate(JSON.parse(line));
  }
}
