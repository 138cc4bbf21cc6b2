"""The cluster DNS server, which resolves Service names for pods."""

import socket
import struct
import threading

from network import socket_family

CLUSTER_DOMAIN = "cluster.local"
TYPE_A, TYPE_CNAME, TYPE_AAAA = 1, 5, 28


class DnsServer:
    """Serves `records`, which maps each name to a list of IP addresses or to a CNAME target."""

    def __init__(self, address):
        self.records = {}
        self.socket = socket.socket(socket_family(address), socket.SOCK_DGRAM)
        self.socket.bind((address, 53))
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        while True:
            try:
                query, client = self.socket.recvfrom(4096)
                self.socket.sendto(self.build_response(query), client)
            except (OSError, IndexError, struct.error):
                # The query is malformed, or the client is gone.
                pass

    def build_response(self, query):
        labels, offset = [], 12
        while query[offset]:
            labels.append(query[offset + 1 : offset + 1 + query[offset]].decode(errors="replace").lower())
            offset += 1 + query[offset]
        (query_type,) = struct.unpack_from("!H", query, offset + 1)
        entry = self.records.get(".".join(labels))
        if isinstance(entry, str):
            # Return only the CNAME, because this server cannot resolve names outside the cluster.
            target = b"".join(bytes([len(label)]) + label.encode() for label in entry.split(".")) + b"\0"
            records = [(TYPE_CNAME, target)]
        else:
            family = {TYPE_A: socket.AF_INET, TYPE_AAAA: socket.AF_INET6}.get(query_type)
            records = [(query_type, socket.inet_pton(family, ip)) for ip in entry or [] if socket_family(ip) == family]
        rcode = 0 if entry is not None else 3
        header = query[:2] + struct.pack("!HHHHH", 0x8580 | rcode, 1, len(records), 0, 0)
        # 0xC00C is a compression pointer to the name in the question section.
        records = [struct.pack("!HHHIH", 0xC00C, record_type, 1, 5, len(data)) + data for record_type, data in records]
        return header + query[12 : offset + 5] + b"".join(records)
