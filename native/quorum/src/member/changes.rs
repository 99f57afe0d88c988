//! Completes a change of several votes.
//!
//! A member needs the earlier voters for an election until it knows that the end of the change is committed. If the
//! only earlier voter fails before another member knows that, nobody can lead.

use raft::StateRole;
use raft::eraftpb::ConfChangeV2;

use super::Member;

impl Member {
    /// Returns whether this leader has committed a change of votes that most of the new voters cannot use yet.
    pub fn is_spreading_votes(&self) -> bool {
        self.spreading.is_some()
    }

    /// Returns whether this member leads, and no majority has confirmed that the entry at `index` is committed.
    pub(super) fn has_to_spread(&self, index: u64) -> bool {
        let (raft, voters) = (&self.raft.raft, self.members().voters);
        let committed = |id: u64| raft.prs().get(id).map_or(0, |voter| voter.committed_index);
        let knowing = voters
            .iter()
            .filter(|id| **id == raft.id || committed(**id) >= index);
        raft.state == StateRole::Leader && knowing.count() <= voters.len() / 2
    }

    /// Ends a joint configuration that an earlier leader could not end.
    pub(super) fn leave_joint(&mut self) {
        let raft = &self.raft.raft;
        let is_joint = !raft.prs().conf().to_conf_state().voters_outgoing.is_empty();
        if is_joint && raft.pending_conf_index <= raft.raft_log.applied {
            let _ = self
                .raft
                .propose_conf_change(Vec::new(), ConfChangeV2::default());
        }
    }
}
