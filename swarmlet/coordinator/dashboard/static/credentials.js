// Makes tokens and invitations, in the form of `stratoswarm users`. A secret stays with whoever made it: the coordinator gets its SHA-256.

const TOKEN = "swarm_api_";
const INVITATION = "swarm_user_";
// So many addresses fit into the short form of a list, the best first.
const ADDRESSES = 15;

const random = (length) => crypto.getRandomValues(new Uint8Array(length));
const hash = async (data) => new Uint8Array(await crypto.subtle.digest("SHA-256", data));

/** Returns bytes as base64, and the other way round. */
export const packed = (data) => btoa(Array.from(data, (byte) => String.fromCharCode(byte)).join(""));
export const unpacked = (text) => Uint8Array.from(atob(text), (letter) => letter.charCodeAt(0));
/** Returns bytes as addresses have them (RFC 4648, section 5). */
const plain = (data) => packed(data).replaceAll("+", "-").replaceAll("/", "_").replace(/=+$/, "");
const fromPlain = (text) => unpacked(text.replaceAll("-", "+").replaceAll("_", "/"));

/** Returns a new secret with what the coordinator is to know of it. */
async function secret(length) {
  const data = random(length);
  const digest = await hash(data);
  return { data, digest, known: packed(digest) };
}

/** Returns a new token and its digest. */
export async function newToken() {
  const { data, digest, known } = await secret(32);
  const id = [...digest.slice(0, 6)].map((one) => one.toString(16).padStart(2, "0")).join("");
  return { token: `${TOKEN}${id}_${plain(data)}`, digest: known };
}

/** Returns the digest of a new code, and what makes an invitation or an address of it once the coordinator has said where it is. */
export async function newInvitation() {
  const { data, known } = await secret(16);
  return {
    digest: known, link: (made) => `https://${made.dashboard || made.endpoints[0]}/#i=${plain(data)}`,
    text: (made) => invitation(made.endpoints.slice(0, ADDRESSES), unpacked(made.pin), data),
  };
}

/** Returns what exchanges the code of an address for a token. */
export const codeOf = (text) => packed(fromPlain(text));

// An invitation is a list in MessagePack (addresses, pin, code) with the beginning of its SHA-256 behind it.
const bin = (data) => [0xc4, data.length, ...data];
const str = (text) => { const data = new TextEncoder().encode(text); return [0xda, data.length >> 8, data.length & 255, ...data]; };

async function invitation(endpoints, pin, code) {
  const content = Uint8Array.of(0x93, 0x90 | endpoints.length, ...endpoints.flatMap(str), ...bin(pin), ...bin(code));
  return INVITATION + plain([...content, ...(await hash(content)).slice(0, 4)]);
}
