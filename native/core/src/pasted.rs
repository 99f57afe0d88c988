//! Finds the one join token in a text that people save and paste: a file with a comment, a whole command, a mail.
//!
//! This module only guesses where a token begins and ends. The token's checksum and key show whether the guess is
//! right.

use zeroize::Zeroizing;

use crate::escapes::undone;
use crate::token::{MAX_TEXT, PREFIX, Token, TokenError};

/// Stands for every character that is neither ASCII nor a blank.
const OTHER: u8 = b'?';

/// The beginning of a token after a chat program took its underscores for marks of italics.
const SLANTED: &[u8] = b"swarmjoin";
/// An escape may itself have been escaped, by the next program on the way.
const PASSES: usize = 3;

/// The hyphens that an en dash and an em dash stand for.
type Dashes = (&'static [u8], &'static [u8]);
/// Word processors and chats differ in that.
const DASHES: [Dashes; 3] = [(b"--", b"--"), (b"-", b"--"), (b"-", b"-")];

/// A token in a text, and its place.
struct Found {
    token: Token,
    line: usize,
    is_comment: bool,
}

/// Reads the token in `written`: UTF-8 or UTF-16, with anything around the token.
///
/// Joins a token that a terminal or a mail broke into lines. Uses a token in a line that begins with `#` only if there
/// is no other. Removes escapes of web pages, chats and mails if there is no token without that.
///
/// # Errors
/// [`TokenError::Several`] when there are different tokens, else the error of the longest text that begins like one.
pub fn find(written: &[u8]) -> Result<Token, TokenError> {
    let [usual, others @ ..] = DASHES;
    let text = plain(written, usual);
    let length = text.len();
    find_in(text).or_else(|refused| {
        others
            .into_iter()
            .map(|dashes| plain(written, dashes))
            .filter(|text| text.len() != length)
            .find_map(|text| find_in(text).ok())
            .ok_or(refused)
    })
}

fn find_in(mut text: Zeroizing<Vec<u8>>) -> Result<Token, TokenError> {
    let refused = match look(&text) {
        Err(cause) if !matches!(cause, TokenError::Several(..)) => cause,
        outcome => return outcome,
    };
    let mut escaped = false;
    for _ in 0..PASSES {
        let Some(undone) = undone(&text) else { break };
        text = undone;
        match look(&text) {
            Err(TokenError::Prefix) => {}
            Err(TokenError::Several(first, other)) => {
                return Err(TokenError::Several(first, other));
            }
            Err(_) => escaped = true,
            found => return found,
        }
    }
    match straightened(&text) {
        Some(text) if refused == TokenError::Prefix => look(&text).map_err(|_| TokenError::Slanted),
        _ if escaped => Err(TokenError::Escaped),
        _ => Err(refused),
    }
}

/// Returns the text with the underscores of a token's beginning, if it has a token without them.
fn straightened(text: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
    let at = text
        .windows(SLANTED.len())
        .position(|window| window.eq_ignore_ascii_case(SLANTED))?;
    let (before, from) = text.split_at(at);
    let mut made = Zeroizing::new(Vec::with_capacity(text.len() + PREFIX.len()));
    made.extend_from_slice(before);
    made.extend_from_slice(PREFIX.as_bytes());
    made.extend_from_slice(from.get(SLANTED.len()..)?);
    Some(made)
}

fn look(text: &[u8]) -> Result<Token, TokenError> {
    let mut found = Vec::new();
    let mut refused = (0, TokenError::Prefix);
    for at in starts(text) {
        let (before, from) = text.split_at(at);
        match read(from) {
            Ok(token) => found.push(Found {
                token,
                line: before.iter().filter(|byte| **byte == b'\n').count() + 1,
                is_comment: is_comment(before),
            }),
            Err(cause) if cause.0 > refused.0 => refused = cause,
            Err(_) => {}
        }
    }
    if found.iter().any(|one| !one.is_comment) {
        found.retain(|one| !one.is_comment);
    }
    let mut found = found.into_iter();
    let first = found.next().ok_or(refused.1)?;
    match found.find(|one| one.token.signed() != first.token.signed()) {
        Some(other) => Err(TokenError::Several(first.line, other.line)),
        None => Ok(first.token),
    }
}

/// Returns where tokens may begin. A telephone writes the first letter of a line in upper case.
fn starts(text: &[u8]) -> impl Iterator<Item = usize> + '_ {
    text.windows(PREFIX.len())
        .enumerate()
        .filter(|(_, window)| window.eq_ignore_ascii_case(PREFIX.as_bytes()))
        .map(|(at, _)| at)
}

/// Returns whether the text after `before` is in a line that begins with `#`.
fn is_comment(before: &[u8]) -> bool {
    let line = before.rsplit(|byte| *byte == b'\n').next();
    line.is_some_and(|line| line.trim_ascii_start().starts_with(b"#"))
}

/// Reads the token that `text` begins with, or returns its apparent length and its error.
///
/// Adds the text behind each blank, until the whole is a token or cannot become one.
fn read(text: &[u8]) -> Result<Token, (usize, TokenError)> {
    let mut joined = Zeroizing::new(Vec::with_capacity(MAX_TEXT));
    joined.extend_from_slice(PREFIX.as_bytes());
    let mut rest = text.get(PREFIX.len()..).unwrap_or_default();
    let mut refused = None;
    loop {
        let end = rest.iter().position(|byte| !is_coded(*byte));
        let (piece, behind) = rest.split_at(end.unwrap_or(rest.len()));
        let length = joined.len() + piece.len();
        let outcome = if length > MAX_TEXT {
            Err(TokenError::Length(length))
        } else {
            joined.extend_from_slice(piece);
            Token::parse(&joined)
        };
        let cause = match outcome {
            Ok(token) => return Ok(token),
            Err(_) if behind.first() == Some(&OTHER) => TokenError::Encoding,
            Err(cause) => cause,
        };
        let refused = *refused.get_or_insert((length, cause));
        rest = behind.get(gap(behind)..).unwrap_or_default();
        if length > MAX_TEXT
            || rest.len() == behind.len()
            || !rest.first().copied().is_some_and(is_coded)
        {
            return Err(refused);
        }
    }
}

/// Returns the length of the text between two lines of one token: blanks, and the marks of shells, mails and comments.
fn gap(text: &[u8]) -> usize {
    text.iter()
        .position(|byte| !byte.is_ascii_whitespace() && !matches!(byte, b'\\' | b'=' | b'>' | b'#'))
        .unwrap_or(text.len())
}

fn is_coded(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_')
}

/// Returns a text with one byte for each character that a token may have.
fn plain(written: &[u8], dashes: Dashes) -> Zeroizing<Vec<u8>> {
    // No character needs more room than it had: a growing buffer would leave copies of the secret behind.
    let mut out = Zeroizing::new(Vec::with_capacity(written.len()));
    match written {
        [0xff, 0xfe, rest @ ..] => put_wide(rest, u16::from_le_bytes, dashes, &mut out),
        [0xfe, 0xff, rest @ ..] => put_wide(rest, u16::from_be_bytes, dashes, &mut out),
        [first, 0, ..] if *first != 0 => put_wide(written, u16::from_le_bytes, dashes, &mut out),
        [0, second, ..] if *second != 0 => put_wide(written, u16::from_be_bytes, dashes, &mut out),
        _ => {
            for chunk in written.utf8_chunks() {
                chunk
                    .valid()
                    .chars()
                    .for_each(|one| put(one, dashes, &mut out));
                if !chunk.invalid().is_empty() {
                    out.push(OTHER);
                }
            }
        }
    }
    out
}

/// Adds the characters of UTF-16.
fn put_wide(text: &[u8], unit: fn([u8; 2]) -> u16, dashes: Dashes, out: &mut Vec<u8>) {
    let units = text.as_chunks().0.iter().copied().map(unit);
    for one in char::decode_utf16(units) {
        put(one.unwrap_or(char::REPLACEMENT_CHARACTER), dashes, out);
    }
}

/// Adds one character. Word processors make dashes of hyphens, and chats put marks without a width into words.
fn put(character: char, (en_dash, em_dash): Dashes, out: &mut Vec<u8>) {
    match character {
        '\u{2010}'..='\u{2012}' | '\u{2212}' => out.push(b'-'),
        '\u{2013}' => out.extend_from_slice(en_dash),
        '\u{2014}' | '\u{2015}' => out.extend_from_slice(em_dash),
        '\u{ad}'
        | '\u{200b}'..='\u{200f}'
        | '\u{202a}'..='\u{202e}'
        | '\u{2060}'..='\u{2069}'
        | '\u{feff}' => {
            out.push(b' ');
        }
        _ if character.is_whitespace() && !character.is_ascii() => out.push(b' '),
        _ => out.push(
            u8::try_from(character)
                .ok()
                .filter(u8::is_ascii)
                .unwrap_or(OTHER),
        ),
    }
}
