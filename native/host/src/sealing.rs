//! Decrypts secrets that the cluster encrypted for this node, into files in memory.

use std::fmt;
use std::fs::{self, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::Path;

use swarmlet_core::mesh::packet::MeshSecret;
use swarmlet_core::{hpke, kept};

use crate::error::{HostError, Kind, describe};
use crate::keys;
use crate::secret::scrubbed;
use crate::sys;

/// Names the content of the key's file.
const MAGIC: [u8; 8] = *b"SWLSEALK";
/// Every user that reaches the file may read it: the directories around it restrict access.
const MODE: u32 = 0o444;

/// An X25519 key of this node, used only for secrets.
pub struct SealingKey {
    secret: Box<MeshSecret>,
}

impl SealingKey {
    /// Reads the key at `path`, or makes one if no file exists there.
    pub fn load_or_create(path: &Path) -> Result<Self, HostError> {
        // Any 32 random bytes are a key of either kind, so the file has the same form.
        let pair = keys::load_or_create(path, &MAGIC)?;
        Ok(Self {
            secret: Box::new(MeshSecret::new(*pair.seed())),
        })
    }

    /// The public half.
    pub fn public_key(&self) -> [u8; 32] {
        self.secret.public()
    }

    /// Decrypts a secret for this key and `info` into a new file at `path`, which must be in memory.
    pub fn open_into(&self, info: &[u8], sealed: &[u8], path: &Path) -> Result<(), HostError> {
        let opened = scrubbed(|| hpke::open(&self.secret, info, &[], sealed)).ok_or_else(|| {
            HostError::new(
                Kind::SecretClosed,
                "it was sealed for another key, or changed",
            )
        })?;
        write(path, &opened).map_err(|cause| {
            let _ = fs::remove_file(path);
            let detail = format!("{}: {}", path.display(), describe(&cause));
            HostError::new(Kind::SecretHomeless, detail)
        })
    }

    /// Encrypts data that this node keeps for itself; decrypting needs the same `about`.
    pub fn seal(&self, about: &[u8], content: &[u8]) -> Result<Vec<u8>, HostError> {
        let mut nonce = [0; 12];
        getrandom::fill(&mut nonce)
            .map_err(|cause| HostError::new(Kind::RandomUnavailable, cause.to_string()))?;
        scrubbed(|| kept::seal(&self.secret, nonce, about, content))
            .ok_or_else(|| HostError::new(Kind::SecretClosed, "it is too long"))
    }

    /// Decrypts the result of [`Self::seal`].
    pub fn unseal(&self, about: &[u8], sealed: &[u8]) -> Result<Vec<u8>, HostError> {
        scrubbed(|| kept::open(&self.secret, about, sealed)).ok_or_else(|| {
            HostError::new(
                Kind::SecretClosed,
                "another key closed it, or it was changed",
            )
        })
    }
}

fn write(path: &Path, content: &[u8]) -> io::Result<()> {
    let mut file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .custom_flags(libc::O_NOFOLLOW)
        .open(path)?;
    if !sys::is_in_memory(&file)? {
        return Err(io::Error::other("it is not in memory"));
    }
    file.write_all(content)?;
    file.set_permissions(Permissions::from_mode(MODE))
}

impl fmt::Debug for SealingKey {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("SealingKey(..)")
    }
}
