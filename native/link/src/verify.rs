//! Verifies the peer's certificate during the handshake, for clients and for servers.
//!
//! A client trusts only a key whose hash it was given (T3); a server trusts its own root. Host names and public
//! authorities do not count here. Both verifiers still prove that the peer holds its key (Ed25519 only).

use std::fmt;
use std::sync::{Arc, RwLock};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature};
use rustls::pki_types::{
    CertificateDer, ServerName, SignatureVerificationAlgorithm, TrustAnchor, UnixTime,
};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, PeerMisbehaved,
    SignatureScheme,
};
use sha2::{Digest, Sha256};
use swarmlet_core::Uid;
use swarmlet_core::deny::DenySet;
use swarmlet_core::x509::{Certificate, MAX_CERTIFICATE, Role};
use webpki::{EndEntityCert, KeyUsage};

/// SHA-256 of a root's SubjectPublicKeyInfo.
pub type Pin = [u8; 32];

/// The 16 bytes of a cluster's id.
pub type ClusterId = [u8; 16];

/// The serials refused in every handshake, shared by all listeners of one engine.
pub type SharedDeny = Arc<RwLock<DenySet>>;

/// The most certificates a peer may present (C9): leaf, intermediate, root.
pub const MAX_CHAIN: usize = 3;

/// The cluster issues Ed25519 and nothing else, so nothing else is ever verified.
static ED25519: &[&dyn SignatureVerificationAlgorithm] = &[webpki::ring::ED25519];
pub(crate) const ALGORITHMS: WebPkiSupportedAlgorithms = WebPkiSupportedAlgorithms {
    all: ED25519,
    mapping: &[(SignatureScheme::ED25519, ED25519)],
};

/// The reason why a peer's certificate is not accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// None of the presented keys is pinned.
    Pin {
        /// The key that the peer showed in place of the root's.
        found: String,
        /// The keys that would have been accepted.
        expected: String,
    },
    /// A certificate of this cluster for another purpose.
    Role(&'static str),
    /// Too many certificates, too long ones, unreadable ones, or a path that does not hold.
    Invalid(String),
}

impl fmt::Display for Refusal {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Pin { found, expected } => write!(out, "found={found} expected={expected}"),
            Self::Role(detail) => out.write_str(detail),
            Self::Invalid(detail) => out.write_str(detail),
        }
    }
}

impl std::error::Error for Refusal {}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        Self::InvalidCertificate(CertificateError::Other(OtherError(Arc::new(refusal))))
    }
}

/// Returns the refusal inside a handshake error, if one of our verifiers made it.
pub fn refusal(error: &Error) -> Option<&Refusal> {
    match error {
        Error::InvalidCertificate(CertificateError::Other(OtherError(inner))) => {
            inner.downcast_ref::<Refusal>()
        }
        _ => None,
    }
}

/// Formats a pin for people to compare.
pub fn fingerprint(pin: &Pin) -> String {
    let mut text = String::from("SHA256:");
    for byte in pin {
        text.push_str(&format!("{byte:02x}"));
    }
    text
}

fn pin_of(spki: &[u8]) -> Pin {
    Sha256::digest(spki).into()
}

/// Checks counts and lengths before anything is parsed (C9).
fn check_shape(leaf: &CertificateDer<'_>, rest: &[CertificateDer<'_>]) -> Result<(), Refusal> {
    let count = rest.len() + 1;
    if count > MAX_CHAIN {
        return Err(Refusal::Invalid(format!(
            "it showed {count} certificates, and {MAX_CHAIN} are the most"
        )));
    }
    let longest = rest
        .iter()
        .map(|cert| cert.len())
        .fold(leaf.len(), usize::max);
    if longest > MAX_CERTIFICATE {
        return Err(Refusal::Invalid(format!(
            "it showed a certificate of {longest} bytes, and {MAX_CERTIFICATE} are the most"
        )));
    }
    Ok(())
}

fn read<'a>(cert: &'a CertificateDer<'_>) -> Result<Certificate<'a>, Refusal> {
    Certificate::read(cert.as_ref()).map_err(|cause| Refusal::Invalid(cause.to_string()))
}

/// Returns the time from which all certificates of a path are valid, in Unix milliseconds.
///
/// The dates of the root do not count: only its key is trusted, and a cluster that was founded while its clock was
/// ahead has a root from the future.
///
/// # Errors
/// The leaf had expired before that time, so the path is never valid.
fn beginning(
    leaf: &CertificateDer<'_>,
    rest: &[CertificateDer<'_>],
    anchor: &TrustAnchor<'_>,
) -> Result<i64, Refusal> {
    let facts = read(leaf)?;
    let mut began = facts.not_before_ms;
    for cert in rest {
        let above = read(cert)?;
        if !above.spki.ends_with(&anchor.subject_public_key_info) {
            began = began.max(above.not_before_ms);
        }
    }
    if began > facts.not_after_ms {
        return Err(Refusal::Invalid(
            "the clock that signed its chain was wrong: one certificate begins after another has expired"
                .into(),
        ));
    }
    Ok(began)
}

/// Verifies the path from `leaf` to `anchor` at `at` for `usage`.
fn check_path(
    leaf: &CertificateDer<'_>,
    rest: &[CertificateDer<'_>],
    anchor: &TrustAnchor<'_>,
    at: UnixTime,
    usage: KeyUsage,
) -> Result<(), Refusal> {
    let invalid = |cause: webpki::Error| match cause {
        webpki::Error::RequiredEkuNotFoundContext(_) => {
            Refusal::Role("its certificate is not for this use")
        }
        other => Refusal::Invalid(explain(&other)),
    };
    let end = EndEntityCert::try_from(leaf).map_err(invalid)?;
    let anchors = std::slice::from_ref(anchor);
    end.verify_for_usage(ED25519, anchors, rest, at, usage, None, None)
        .map_err(invalid)?;
    Ok(())
}

fn explain(cause: &webpki::Error) -> String {
    match cause {
        webpki::Error::CertExpired { .. } => "a certificate of its chain has expired".into(),
        webpki::Error::CertNotValidYet { .. } => {
            "a certificate of its chain is not valid yet".into()
        }
        webpki::Error::UnknownIssuer => "its chain does not lead to the cluster's root".into(),
        other => format!("its chain does not hold: {other}"),
    }
}

/// Converts a time for the verifier; times before 1970 become 1970.
fn unix(ms: i64) -> UnixTime {
    UnixTime::since_unix_epoch(std::time::Duration::from_millis(
        u64::try_from(ms).unwrap_or(0),
    ))
}

/// Checks the certificate of a coordinator, or of a node that is dialled directly: the pin is the only trust.
#[derive(Debug)]
pub struct PinVerifier {
    /// Roots that are trusted; never empty.
    pub pins: Vec<Pin>,
    /// The cluster to accept; `None` accepts any cluster under a pinned root.
    pub cluster: Option<ClusterId>,
    /// Cluster time in Unix milliseconds, to find expired certificates; `None` checks no dates.
    pub now_ms: Option<i64>,
    /// The one node to accept in place of a coordinator.
    pub node: Option<Uid>,
}

impl PinVerifier {
    fn check(&self, leaf: &CertificateDer<'_>, rest: &[CertificateDer<'_>]) -> Result<(), Refusal> {
        check_shape(leaf, rest)?;
        let root = self.pinned(leaf, rest)?;
        let anchor = webpki::anchor_from_trusted_cert(root)
            .map_err(|cause| Refusal::Invalid(explain(&cause)))?;
        let at = self.instant(leaf, rest, &anchor)?;
        if let Some(wanted) = self.node {
            // A node has one certificate, which is issued for clients.
            check_path(leaf, rest, &anchor, at, KeyUsage::client_auth())?;
            return match read(leaf)?.role() {
                Some((cluster, Role::Node(uid)))
                    if uid == wanted && self.cluster == Some(cluster) =>
                {
                    Ok(())
                }
                _ => Err(Refusal::Role("it is not that node")),
            };
        }
        check_path(leaf, rest, &anchor, at, KeyUsage::server_auth())?;
        match read(leaf)?.role() {
            Some((cluster, Role::Coordinator))
                if self.cluster.is_none_or(|ours| ours == cluster) =>
            {
                Ok(())
            }
            Some((_, Role::Coordinator)) => {
                Err(Refusal::Role("it is a coordinator of another cluster"))
            }
            _ => Err(Refusal::Role("it is not a coordinator")),
        }
    }

    /// Returns the one certificate above the leaf whose key is pinned.
    fn pinned<'c, 'd>(
        &self,
        leaf: &CertificateDer<'_>,
        rest: &'c [CertificateDer<'d>],
    ) -> Result<&'c CertificateDer<'d>, Refusal> {
        let mut found = pin_of(read(leaf)?.spki);
        for cert in rest {
            found = pin_of(read(cert)?.spki);
            if self.pins.contains(&found) {
                return Ok(cert);
            }
        }
        let expected: Vec<String> = self.pins.iter().map(fingerprint).collect();
        Err(Refusal::Pin {
            found: fingerprint(&found),
            expected: expected.join(","),
        })
    }

    /// Returns the time to verify the path at: now, or later if the path only becomes valid later.
    ///
    /// Without dates to check, that is the time from which the path is valid, because every path that was ever valid
    /// was valid then. With dates, a path from the future shows that this node's time is behind the cluster's, whose
    /// clock was set since. Only a connection can correct the node, and only the cluster's own authority could have
    /// signed the path.
    fn instant(
        &self,
        leaf: &CertificateDer<'_>,
        rest: &[CertificateDer<'_>],
        anchor: &TrustAnchor<'_>,
    ) -> Result<UnixTime, Refusal> {
        let began = beginning(leaf, rest, anchor)?;
        Ok(unix(self.now_ms.map_or(began, |now_ms| now_ms.max(began))))
    }
}

impl ServerCertVerifier for PinVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check(end_entity, intermediates)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _cert: &CertificateDer<'_>,
        _dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, cert, dss, &ALGORITHMS)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        ALGORITHMS.supported_schemes()
    }
}

/// Checks a node's certificate. A peer without a certificate may only join.
#[derive(Debug)]
pub struct NodeVerifier {
    /// The root of the cluster.
    pub root: TrustAnchor<'static>,
    /// The cluster.
    pub cluster: ClusterId,
    /// Serials that are refused.
    pub deny: SharedDeny,
}

impl NodeVerifier {
    fn check(
        &self,
        leaf: &CertificateDer<'_>,
        rest: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        check_shape(leaf, rest)?;
        let facts = read(leaf)?;
        // An expired certificate is verified at its last valid moment: its node may still renew it (C5), and
        // `Peer::expired` reports the expiry. A certificate from the future is verified at its first valid moment: only
        // the cluster's own authority could have signed it, so this machine's clock is behind.
        let at = now
            .max(unix(beginning(leaf, rest, &self.root)?))
            .min(unix(facts.not_after_ms));
        check_path(leaf, rest, &self.root, at, KeyUsage::client_auth())?;
        match facts.role() {
            Some((cluster, Role::Node(_))) if cluster == self.cluster => {}
            _ => return Err(Refusal::Role("it is not a node of this cluster").into()),
        }
        // A poisoned lock means that a thread died: then every certificate is refused.
        let denied = self
            .deny
            .read()
            .map_or(true, |deny| deny.contains(facts.serial));
        if denied {
            return Err(CertificateError::Revoked.into());
        }
        Ok(())
    }
}

impl ClientCertVerifier for NodeVerifier {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check(end_entity, intermediates, now)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _cert: &CertificateDer<'_>,
        _dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, cert, dss, &ALGORITHMS)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        ALGORITHMS.supported_schemes()
    }
}
