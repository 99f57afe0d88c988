// Commands, as a shell reads and writes them.

// What stands in quotes, what stands behind a backslash, and one character of anything else.
const PIECE = /"((?:\\.|[^"\\])*)"|'([^']*)'|\\(.)|(\S)/gs;

/** Splits a command as a shell does: by spaces, but for what stands in quotes. */
export function words(text) {
  const found = [];
  let end = -1;
  for (const piece of text.matchAll(PIECE)) {
    const [whole, double, single, escaped, plain] = piece;
    const said = double === undefined ? single ?? escaped ?? plain : double.replace(/\\(["\\$`])/g, "$1");
    if (piece.index === end) found[found.length - 1] += said;
    else found.push(said);
    end = piece.index + whole.length;
  }
  return found;
}

/** Returns the quotation mark that is not closed, if there is one: it stands by itself. */
export const openQuote = (text) => [...text.matchAll(PIECE)].map(([, , , , plain]) => plain).find((one) => one === "'" || one === '"');

/** Returns the first character outside of quotes that only a shell understands, if there is one. */
export const shellOperator = (text) => [...text.matchAll(PIECE)].map(([, , , , plain]) => plain).find((one) => one && ";|&<>".includes(one));

const quoted = (word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

/** Returns words as a line that a shell splits into the same words. */
export const line = (list) => list.map(quoted).join(" ");
