//! Tests that a join token is found in text that people save and paste, and is never guessed.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

use proptest::prelude::*;
use swarmlet_core::claims::Claims;
use swarmlet_core::pasted::find;
use swarmlet_core::token::{self, Seed, TokenError};

/// Returns a token whose text has two hyphens side by side, which a word processor turns into a dash.
fn token(number: u8) -> String {
    (0..=u8::MAX)
        .map(|more| minted([number, more]))
        .find(|text| text.contains("--"))
        .unwrap()
}

fn minted(numbers: [u8; 2]) -> String {
    let seed = Seed::fill(|place| {
        place.fill(numbers[0]);
        Ok::<_, ()>(())
    })
    .unwrap();
    let claims = Claims {
        cluster_id: [1; 16],
        cluster_name: "home".into(),
        jti: [numbers[1]; 16],
        kid: [2; 8],
        issued_s: 1,
        expires_s: 2,
        ca_pins: vec![[3; 32]],
        endpoints: vec!["192.168.1.100:7946".into()],
        max_uses: 1,
        cidrs: vec![],
        node_classes: vec![],
        allow: vec![],
        name_pattern: String::new(),
        key: seed.public_key(),
    };
    let signed = token::sign_claims(&[5; 32], &claims.encode().unwrap());
    seed.assemble(&signed).unwrap().to_string()
}

/// Returns `text` as a terminal of `width` columns shows it, with `end` at each line's end.
fn broken(text: &str, width: usize, end: &str) -> String {
    let lines: Vec<_> = text.as_bytes().chunks(width).collect();
    lines
        .iter()
        .map(|line| std::str::from_utf8(line).unwrap())
        .collect::<Vec<_>>()
        .join(end)
}

fn wide(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(unit).collect()
}

#[test]
fn a_token_is_found_in_whatever_surrounds_it() {
    let text = token(7);
    for saved in [
        format!("{text}\n"),
        format!("\"{text}\"\n"),
        format!("'{text}'"),
        format!("\u{201c}{text}\u{201d}"),
        format!("`{text}`,"),
        format!("# for the garden pi, 24h\r\n{text}\r\n"),
        format!("# f\u{fc}r K\u{e4}the \u{1f33b}\n\n  {text}  \n"),
        format!("swarmlet join --token {text} --cluster 10.0.0.1:7946"),
        format!("export SWARM_TOKEN={text};"),
        format!("{{\"token\": \"{text}\\n\"}}"),
        format!("\u{feff}\u{200b}{text}\u{a0}"),
        format!("{text}\n{text}\n"),
        format!("swarm_join_...\n{text}"),
        format!("swarm_join_{text}"),
        text.replacen('s', "S", 1),
        text.replace("--", "\u{2014}"),
        text.replace("--", "\u{2013}"),
        text.replace('-', "\u{2011}"),
        text.replace('-', "\u{2012}"),
        text.replace('-', "\u{2013}"),
        text.replace('-', "\u{2014}"),
        text.replace("--", "\u{2014}").replace('-', "\u{2013}"),
    ] {
        assert_eq!(
            find(saved.as_bytes()).unwrap().signed(),
            signed(&text),
            "{saved}"
        );
    }
}

#[test]
fn every_encoding_that_editors_save_in_will_do() {
    let text = token(7);
    let saved = format!("# f\u{fc}r K\u{e4}the\r\n{text}\r\n");
    let latin: Vec<u8> = saved
        .chars()
        .map(|one| u8::try_from(one).unwrap())
        .collect();
    let marked = format!("\u{feff}{saved}");
    for bytes in [
        latin,
        marked.clone().into_bytes(),
        wide(&marked, u16::to_le_bytes),
        wide(&marked, u16::to_be_bytes),
        wide(&saved, u16::to_le_bytes),
        wide(&saved, u16::to_be_bytes),
    ] {
        assert_eq!(find(&bytes).unwrap().signed(), signed(&text));
    }
}

#[test]
fn a_token_that_was_broken_into_lines_is_one() {
    let text = token(7);
    for end in [
        "\n", "\r\n", " \n  ", "\\\n", "=\r\n", "\n> ", "\n# ", "\u{200b}", "\u{ad}",
    ] {
        for width in [20, 64, 76, 80, text.len() - 1] {
            let saved = format!("join with\n{}\nbefore noon\n", broken(&text, width, end));
            assert_eq!(
                find(saved.as_bytes()).unwrap().signed(),
                signed(&text),
                "{saved}"
            );
        }
    }
}

/// Returns a token with underscores, which helpful programs change.
fn underscored() -> String {
    (0..=u8::MAX)
        .map(|more| minted([9, more]))
        .find(|text| text.matches('_').count() > 4 && text.contains('-'))
        .unwrap()
}

#[test]
fn a_token_that_programs_escaped_is_found() {
    let text = underscored();
    let escaped = |mark: &str, to: &str| text.replace(mark, to);
    for saved in [
        escaped("_", "\\_"),
        escaped("_", "%5F"),
        escaped("_", "%5f"),
        escaped("_", "%255F"),
        escaped("_", "=5F"),
        escaped("_", "&#95;"),
        escaped("_", "&#x5F;"),
        escaped("_", "&amp;#95;"),
        escaped("_", "&lowbar;"),
        escaped("_", "\\u005f"),
        escaped("_", "\\x5f"),
        escaped("-", "&hyphen;"),
        escaped("-", "\\-"),
        format!(
            "<p>run <code>swarmlet join --token&nbsp;{}</code></p>",
            escaped("_", "&#95;")
        ),
        format!(
            "https://chat.example/?text=swarmlet%20join%20{}%0A",
            escaped("_", "%5F")
        ),
        broken(&text, 60, "<wbr>"),
        broken(&text, 60, "&#8203;"),
        broken(&text, 60, "&shy;"),
        broken(&escaped("_", "=5F"), 75, "=\r\n"),
        text.replacen("swarm_join_", "swarmjoin", 1),
    ] {
        assert_eq!(
            find(saved.as_bytes()).unwrap().signed(),
            signed(&text),
            "{saved}"
        );
    }
}

#[test]
fn what_a_program_did_to_a_token_is_named_where_that_cannot_be_taken_back() {
    let text = underscored();
    assert_eq!(refused(&text.replace('_', "")), TokenError::Slanted);
    let cut = text.get(..text.len() - 3).unwrap();
    assert_eq!(refused(&cut.replace('_', "&#95;")), TokenError::Escaped);
    assert_eq!(refused(cut), TokenError::Checksum);
    assert_eq!(refused("100%25 &amp; more"), TokenError::Prefix);
}

#[test]
fn two_tokens_are_told_with_their_lines() {
    let (one, other) = (token(7), token(8));
    assert_eq!(
        refused(&format!("{one}\n\n{other}\n")),
        TokenError::Several(1, 3)
    );
    assert_eq!(
        refused(&format!("\n{one} {other}")),
        TokenError::Several(2, 2)
    );
    assert_eq!(
        refused(&format!("# {one}\n# {other}")),
        TokenError::Several(1, 2)
    );
}

#[test]
fn a_token_behind_a_comment_mark_counts_only_where_there_is_no_other() {
    let (one, other) = (token(7), token(8));
    let saved = format!("  # {one}\n{other}\n#{one}\n");
    assert_eq!(find(saved.as_bytes()).unwrap().signed(), signed(&other));
    assert_eq!(
        find(format!("#{one}").as_bytes()).unwrap().signed(),
        signed(&one)
    );
}

#[test]
fn what_is_damaged_is_refused_for_what_is_wrong_with_it() {
    let text = token(7);
    for (saved, cause) in [
        ("".into(), TokenError::Prefix),
        ("# nothing here".into(), TokenError::Prefix),
        ("swarm_join_abc".into(), TokenError::Length(14)),
        (
            format!("swarm_join_...\n{}", &text[..text.len() - 1]),
            TokenError::Checksum,
        ),
        (format!("{}\u{2026}", &text[..40]), TokenError::Encoding),
        (
            format!("{text}{}", "A".repeat(1000)),
            TokenError::Length(text.len() + 1000),
        ),
    ] {
        assert_eq!(refused(&saved), cause, "{saved}");
    }
}

fn signed(text: &str) -> Vec<u8> {
    token::Token::parse(text.as_bytes())
        .unwrap()
        .signed()
        .to_vec()
}

fn refused(saved: &str) -> TokenError {
    find(saved.as_bytes()).err().unwrap()
}

proptest! {
    #[test]
    fn no_bytes_make_a_search_fail_in_another_way(bytes in prop::collection::vec(any::<u8>(), 0..400), begins: bool) {
        let start: &[u8] = if begins { b"swarm_join_" } else { b"" };
        prop_assert!(find(&[start, &bytes].concat()).is_err());
    }

    #[test]
    fn a_changed_character_is_no_token(at: prop::sample::Index, to in "[A-Za-z0-9_ \n-]") {
        let mut text = token(7);
        let place = 11 + at.index(text.len() - 11);
        let same = text[place..=place] == to;
        text.replace_range(place..=place, &to);
        prop_assert_eq!(find(text.as_bytes()).is_ok(), same);
    }
}
