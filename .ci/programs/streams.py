"""Two nodes that check every byte between them: streams.py IP PEER MODE. The caller also serves a register to clients.

The caller sends blocks, and the listener sends them back. Neither has a timeout, so only TCP can notice a fault.
A wrong byte ends the process. The caller refuses its clients while its transfer stands still.

keepalive  sockets have TCP keepalive
tls        the same under TLS
bulk       the same with blocks of 4 MB
hangs      sockets have no keepalive
"""
import http.server, os, random, socket, ssl, sys, threading, time

ip, peer, mode = sys.argv[1:]
size, progress, values = 4 << 20 if mode == "bulk" else 100, 0, {}


def exchange(link, is_caller):
    global progress
    link.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, mode != "hangs")
    for option in socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL, socket.TCP_KEEPCNT:
        link.setsockopt(socket.IPPROTO_TCP, option, 1)
    try:
        if mode == "tls":
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT if is_caller else ssl.PROTOCOL_TLS_SERVER)
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
            context.load_cert_chain("store.test.pem")
            link = context.wrap_socket(link, server_side=not is_caller)
        rng = random.Random(1)
        while True:
            block = rest = memoryview(b"copy block\n" + rng.randbytes(size))
            if is_caller:
                time.sleep(0.3 if mode == "bulk" else 0.05)
                link.sendall(block)
            while rest:
                if not (part := link.recv(len(rest))):
                    return
                if part != bytes(rest[: len(part)]):
                    os.abort()
                rest = rest[len(part) :]
            if not is_caller:
                link.sendall(block)
            progress = time.monotonic()
    except OSError as error:
        print(repr(error), flush=True)
    finally:
        link.close()


class Register(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        _, key, *value = self.path.split("/")
        if time.monotonic() > progress + 1:
            return self.send_error(500)
        values.update(zip([key], value))
        body = values.get(key, "null").encode()
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))


if ip == peer:
    server = socket.create_server((ip, 8000))
    while True:
        threading.Thread(target=exchange, args=(server.accept()[0], False), daemon=True).start()
threading.Thread(target=http.server.HTTPServer((ip, 8000), Register).serve_forever, daemon=True).start()
while True:
    try:
        exchange(socket.create_connection((peer, 8000)), True)
    except OSError:
        time.sleep(0.2)
