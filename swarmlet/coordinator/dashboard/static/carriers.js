// The two carriers of the stream: a WebSocket, and a long answer to a plain request where no WebSocket gets through.
// Safari sends no password with a WebSocket and takes no untrusted certificate for it, and many proxies pass none on.
//
// Each gets `wanted`, which returns the topics to watch, and `hear` for the messages. Each returns `tell` for a change
// of a topic, `close`, and the promise `ended`: signed-out, lost (no coordinator), gone (no server) or unheard (no message came).

// How the server of the page ends a stream without a session; the browser says the other when there is no server.
const SIGNED_OUT = 4401;
const NOBODY = 1006;
// How long the first message may take by each carrier, and any later sign of life, which comes every 15 seconds.
const SOCKET_MS = 4000;
const REQUEST_MS = 15000;
const SILENCE_MS = 45000;

export function bySocket(url, session, wanted, hear) {
  let socket;
  try {
    socket = new WebSocket(url.replace(/^http/, "ws"));
  } catch { // the page's content policy, as Safari before 15.4 reads it
    return { tell() {}, close() {}, ended: "unheard" };
  }
  const tell = (what) => socket.readyState === WebSocket.OPEN && socket.send(JSON.stringify(what));
  const ended = new Promise((end) => {
    let isHeard = false;
    // Some proxies take a WebSocket and pass nothing on, not even its end.
    const late = setTimeout(() => { socket.close(); end("unheard"); }, SOCKET_MS);
    socket.onopen = () => [{ auth: session }, ...wanted()].forEach(tell);
    socket.onmessage = ({ data }) => {
      clearTimeout(late);
      isHeard = true;
      hear(JSON.parse(data));
    };
    socket.onclose = ({ code }) => {
      clearTimeout(late);
      end(code === SIGNED_OUT ? "signed-out" : code !== NOBODY ? "lost" : isHeard ? "gone" : "unheard");
    };
  });
  return { tell, close: () => socket.close(), ended };
}

export function byRequest(url, headers, wanted, hear) {
  let asking = new AbortController();
  let isChanged = false;
  const follow = async () => {
    let isHeard = false;
    let late = setTimeout(() => asking.abort(), REQUEST_MS);
    try {
      const answer = await fetch(`${url}?watch=${encodeURIComponent(JSON.stringify(wanted()))}`, { headers, signal: asking.signal });
      if ([401, 403].includes(answer.status)) return "signed-out";
      if (!answer.ok) return answer.status >= 500 ? "lost" : "unheard";
      for await (const line of linesOf(answer)) {
        if (isChanged) break; // what is asked for anew may come twice otherwise
        clearTimeout(late);
        late = setTimeout(() => asking.abort(), SILENCE_MS);
        isHeard = true;
        if (line.startsWith("data: ")) hear(JSON.parse(line.slice(6)));
      }
    } catch { /* it broke, or we ended it */ } finally { clearTimeout(late); }
    return isHeard ? "lost" : "unheard";
  };
  const keepFollowing = async () => {
    for (;;) {
      const found = await follow();
      asking.abort();
      if (!isChanged) return found;
      await new Promise((go) => { setTimeout(go); }); // a page changes several topics at once
      [asking, isChanged] = [new AbortController(), false];
    }
  };
  // Without HTTP/2 all tabs together have six requests to one site.
  return { isScarce: true, tell: () => { isChanged = true; asking.abort(); }, close: () => asking.abort(), ended: keepFollowing() };
}

/** Yields the lines of an answer as they come, also a last one without its end. */
export async function* linesOf(answer) {
  const reader = answer.body.getReader();
  const decoder = new TextDecoder();
  let rest = "";
  for (let piece = await reader.read(); !piece.done; piece = await reader.read()) {
    const lines = (rest + decoder.decode(piece.value, { stream: true })).split("\n");
    rest = lines.pop();
    yield* lines;
  }
  if (rest) yield rest;
}
