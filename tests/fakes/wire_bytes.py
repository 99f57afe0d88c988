"""The sizes of what an idle node sends and receives, as whole Ethernet frames with IPv4."""

DAY_S = 86_400
_ETHERNET_AND_IP = 14 + 20
#: With the option for timestamps.
_TCP = _ETHERNET_AND_IP + 32
_TLS_RECORD, _FRAME_HEADER = 22, 8

#: A heartbeat, its answer, and TCP's acknowledgement of the answer.
HEARTBEAT_BYTES = 3 * _TCP + 2 * (_TLS_RECORD + _FRAME_HEADER) + 52 + 4
#: A ping or an ack of gossip: UDP, header, cluster time, message and tag.
GOSSIP_PACKET_BYTES = _ETHERNET_AND_IP + 8 + 34 + 8 + 15 + 16
