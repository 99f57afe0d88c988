use crate::peers::{Owner, owners};

const TABLE: &str = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0100007F:1F90 00000000:0000 0A 00000000:00000000 00:00000000 00000000  1000        0 100 1 0000 100 0 0 10 0
   1: 0100007F:1F90 0100007F:C350 01 00000000:00000000 00:00000000 00000000  1000        0 101 1 0000 20 4 30 10 -1
   2: 0100007F:C350 0100007F:1F90 01 00000000:00000000 00:00000000 00000000 47001        0 102 1 0000 20 4 30 10 -1
   3: 0100007F:C351
";

#[test]
fn the_other_end_of_a_connection_is_found_by_both_ports() {
    let found = owners(TABLE, 50_000, 8080);
    let expected = Owner {
        uid: 47_001,
        inode: 102,
    };
    assert_eq!(found, [expected]);
    assert!(owners(TABLE, 50_001, 8080).is_empty());
    assert!(owners("", 50_000, 8080).is_empty());
}
