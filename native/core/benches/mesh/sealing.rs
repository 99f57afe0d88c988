//! Encrypts foca's packets with the cipher of our packets, so that both can be measured whole.

use foca::{Notification, Runtime, Timer};
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};

use crate::peer::Id;

/// The cipher of our packets for those of foca, which has none. One key serves all nodes, as in other systems, and is
/// kept ready.
pub struct Sealing {
    key: LessSafeKey,
    sequence: u64,
    out: Vec<u8>,
}

impl Sealing {
    pub fn new() -> Self {
        let key = UnboundKey::new(&CHACHA20_POLY1305, &[1; 32]).unwrap();
        Self {
            key: LessSafeKey::new(key),
            sequence: 0,
            out: Vec::new(),
        }
    }

    fn nonce(bytes: &[u8]) -> Nonce {
        let mut nonce = [0; 12];
        nonce[4..].copy_from_slice(&bytes[..8]);
        Nonce::assume_unique_for_key(nonce)
    }

    /// Writes a sequence number, the encrypted text and a tag to `out`.
    pub fn seal(&mut self, said: &[u8]) {
        self.sequence += 1;
        let head = self.sequence.to_be_bytes();
        self.out.clear();
        self.out.extend_from_slice(&head);
        self.out.extend_from_slice(said);
        let (aad, text) = (Aad::from(head), &mut self.out[8..]);
        let tag = self
            .key
            .seal_in_place_separate_tag(Self::nonce(&head), aad, text);
        self.out.extend_from_slice(tag.unwrap().as_ref());
    }

    /// Returns the result of `seal`.
    pub fn out(&self) -> &[u8] {
        &self.out
    }

    /// Decrypts a datagram and returns its text.
    pub fn open<'a>(&self, datagram: &'a mut [u8]) -> &'a [u8] {
        let (head, text) = datagram.split_at_mut(8);
        let aad = Aad::from(&*head);
        let opened = self.key.open_in_place(Self::nonce(head), aad, text);
        opened.unwrap()
    }
}

impl Runtime<Id> for &mut Sealing {
    fn notify(&mut self, _: Notification<'_, Id>) {}
    fn send_to(&mut self, _: Id, data: &[u8]) {
        self.seal(data);
        std::hint::black_box(&self.out);
    }
    fn submit_after(&mut self, _: Timer<Id>, _: std::time::Duration) {}
}
