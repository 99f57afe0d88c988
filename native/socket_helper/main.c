// The socket helper: process 1 of a container, which makes sockets in that container's network for the agent outside.
//
// It listens at /run/helper/socket and serves one connection at a time. A request is one packet that begins with a letter of
// `enum request`. Its answer is an `int`, 0 or an errno, and may carry a descriptor. It reads nothing from any network.
// Without a C library it takes a few kilobytes, and the extension holds it (`build.rs`).

#if defined(__x86_64__)
enum { READ = 0, WRITE = 1, CLOSE = 3, SOCKET = 41, SENDMSG = 46, BIND = 49, LISTEN = 50, SETSOCKOPT = 54, UMASK = 95,
       EXIT = 231, OPENAT = 257, PPOLL = 271, ACCEPT = 288 };
#define ENTRY __attribute__((force_align_arg_pointer))
static long call(long number, long a, long b, long c, long d, long e) {
    register long r10 __asm__("r10") = d, r8 __asm__("r8") = e;
    __asm__ volatile("syscall" : "+a"(number) : "D"(a), "S"(b), "d"(c), "r"(r10), "r"(r8) : "rcx", "r11", "memory");
    return number;
}
#elif defined(__aarch64__)
enum { OPENAT = 56, CLOSE = 57, READ = 63, WRITE = 64, PPOLL = 73, EXIT = 94, UMASK = 166, SOCKET = 198, BIND = 200,
       LISTEN = 201, SETSOCKOPT = 208, SENDMSG = 211, ACCEPT = 242 };
#define ENTRY
static long call(long number, long a, long b, long c, long d, long e) {
    register long x8 __asm__("x8") = number, x0 __asm__("x0") = a, x1 __asm__("x1") = b, x2 __asm__("x2") = c,
                  x3 __asm__("x3") = d, x4 __asm__("x4") = e;
    __asm__ volatile("svc 0" : "+r"(x0) : "r"(x8), "r"(x1), "r"(x2), "r"(x3), "r"(x4) : "memory");
    return x0;
}
#elif defined(__arm__)
enum { READ = 3, WRITE = 4, CLOSE = 6, UMASK = 60, EXIT = 248, SOCKET = 281, BIND = 282, LISTEN = 284, SETSOCKOPT = 294,
       SENDMSG = 296, OPENAT = 322, PPOLL = 336, ACCEPT = 366 };
#define ENTRY
static long call(long number, long a, long b, long c, long d, long e) {
    register long r7 __asm__("r7") = number, r0 __asm__("r0") = a, r1 __asm__("r1") = b, r2 __asm__("r2") = c,
                  r3 __asm__("r3") = d, r4 __asm__("r4") = e;
    __asm__ volatile("svc 0" : "+r"(r0) : "r"(r7), "r"(r1), "r"(r2), "r"(r3), "r"(r4) : "memory");
    return r0;
}
#endif

// The kernel's numbers that are the same on these processors.
enum { AF_UNIX = 1, AF_INET = 2, AF_NETLINK = 16, SOCK_STREAM = 1, SOCK_DGRAM = 2, SOCK_RAW = 3, SOCK_SEQPACKET = 5,
       SOCK_NONBLOCK = 04000, NETLINK_ROUTE = 0, NETLINK_SOCK_DIAG = 4, SOL_IP = 0, IP_TRANSPARENT = 19, SOL_SOCKET = 1, SCM_RIGHTS = 1,
       MSG_NOSIGNAL = 0x4000, O_RDWR = 2, POLLIN = 1, EIO = 5, EINVAL = 22 };

enum request {
    TCP = 's',          // a TCP socket
    TRANSPARENT = 't',  // one that may bind any address
    UDP = 'u',          // a UDP socket
    DIAGNOSIS = 'd',    // a socket that lists the sockets of this network
    HOSTS = 'h',        // the hosts file, which the containers of one network namespace share
    CONFIGURE = 'n',    // send the rest of the packet to rtnetlink
    STAY = 'k',         // wait for the next agent when this one goes
};

static char request[512];
static int stays;

static void close(long descriptor) { call(CLOSE, descriptor, 0, 0, 0, 0); }

static long socket(long family, long type, long protocol) { return call(SOCKET, family, type, protocol, 0, 0); }

static long tcp_socket(int is_transparent) {
    long made = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    if (made < 0 || !is_transparent) return made;
    long failure = call(SETSOCKOPT, made, SOL_IP, IP_TRANSPARENT, (long)&is_transparent, sizeof is_transparent);
    if (failure) close(made);
    return failure ? failure : made;
}

static long configure(const char *message, long length) {
    static struct { int header[4], error; } answer;
    long kernel = socket(AF_NETLINK, SOCK_RAW | SOCK_NONBLOCK, NETLINK_ROUTE);
    if (kernel < 0) return kernel;
    call(WRITE, kernel, (long)message, length, 0, 0);
    long count = call(READ, kernel, (long)&answer, sizeof answer, 0, 0);
    close(kernel);
    return count == sizeof answer && answer.error <= 0 ? answer.error : -EIO;
}

// Returns a descriptor, 0 for a success without one, or a negative errno.
static long carry_out(long length) {
    switch (request[0]) {
    case TCP: return tcp_socket(0);
    case TRANSPARENT: return tcp_socket(1);
    case UDP: return socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK, 0);
    case DIAGNOSIS: return socket(AF_NETLINK, SOCK_RAW, NETLINK_SOCK_DIAG);
    case HOSTS: return call(OPENAT, 0, (long)"/etc/hosts", O_RDWR, 0, 0);
    case CONFIGURE: return configure(request + 1, length - 1);
    case STAY: stays = 1; return 0;
    default: return -EINVAL;
    }
}

static void answer(long agent, long result) {
    static int error;
    static struct { void *base; long length; } data = {&error, sizeof error};
    static struct { long length; int level, type, descriptor; } rights = {sizeof(long) + 3 * sizeof(int), SOL_SOCKET, SCM_RIGHTS, 0};
    static struct { void *name; int name_length; void *data; long count; void *control; long control_length; int flags; }
        message = {0, 0, &data, 1, &rights, 0, 0};
    error = result < 0 ? -result : 0;
    rights.descriptor = result;
    message.control_length = result > 0 ? sizeof rights : 0;
    call(SENDMSG, agent, (long)&message, MSG_NOSIGNAL, 0, 0);
    if (result > 0) close(result);
}

static int serve(void) {
    static struct { unsigned short family; char path[20]; } address = {AF_UNIX, "/run/helper/socket"};
    static struct { int descriptor; short wanted, got; } arrival = {0, POLLIN, 0};
    static long patience[2] = {120, 0};  // the agent may have been killed since it started this container
    call(UMASK, 0, 0, 0, 0, 0);          // the agent's own directory keeps other users away
    long listener = arrival.descriptor = socket(AF_UNIX, SOCK_SEQPACKET, 0);
    if (call(BIND, listener, (long)&address, sizeof address, 0, 0) || call(LISTEN, listener, 1, 0, 0, 0)) return 1;
    if (call(PPOLL, (long)&arrival, 1, (long)patience, 0, 0) <= 0) return 1;
    do {
        long agent = call(ACCEPT, listener, 0, 0, 0, 0), length;
        if (agent < 0) return 1;
        while ((length = call(READ, agent, (long)request, sizeof request, 0, 0)) > 0) answer(agent, carry_out(length));
        close(agent);
    } while (stays);
    return 0;
}

ENTRY void _start(void) { call(EXIT, serve(), 0, 0, 0, 0); }
