/*
 * echo CONNECTIONS INTERVAL_MS SECONDS: the floor of heartbeats.py. A child sends the bytes of a heartbeat on each
 * connection at each interval. This process answers, without TLS, and prints the answers a second of its processor time.
 */
#include <assert.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum { HEARTBEAT_BYTES = 80, ANSWER_BYTES = 33, EVENTS = 1024 };
static char bytes[4096];

static int without_delay(int socket) {
  assert(setsockopt(socket, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) == 0);
  return socket;
}

static void load(const struct sockaddr_in *address, int count, int interval_ms, int seconds) {
  int *sockets = calloc(count, sizeof *sockets);
  for (int index = 0; index < count; index++) {
    sockets[index] = without_delay(socket(AF_INET, SOCK_STREAM, 0));
    assert(connect(sockets[index], (const struct sockaddr *)address, sizeof *address) == 0);
  }
  struct timespec due;
  clock_gettime(CLOCK_MONOTONIC, &due);
  for (int ms = 0; ms < seconds * 1000; ms++) {
    for (int index = ms % interval_ms; index < count; index += interval_ms) {
      recv(sockets[index], bytes, sizeof bytes, MSG_DONTWAIT);
      assert(send(sockets[index], bytes, HEARTBEAT_BYTES, 0) == HEARTBEAT_BYTES);
    }
    due.tv_nsec += 1000000;
    due.tv_sec += due.tv_nsec / 1000000000;
    due.tv_nsec %= 1000000000;
    clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &due, NULL);
  }
}

/* Answers until the first connection ends; returns how often. */
static long answer(int poll) {
  static struct epoll_event events[EVENTS];
  for (long answers = 0;;)
    for (int ready = epoll_wait(poll, events, EVENTS, -1); ready-- > 0; answers++) {
      if (recv(events[ready].data.fd, bytes, sizeof bytes, 0) <= 0)
        return answers;
      send(events[ready].data.fd, bytes, ANSWER_BYTES, MSG_NOSIGNAL);
    }
}

int main(int argc, char **argv) {
  assert(argc == 4);
  const int count = atoi(argv[1]), listener = socket(AF_INET, SOCK_STREAM, 0), poll = epoll_create1(0);
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
  assert(bind(listener, (struct sockaddr *)&address, sizeof address) == 0 && listen(listener, count) == 0);
  getsockname(listener, (struct sockaddr *)&address, &(socklen_t){sizeof address});
  if (fork() == 0) {
    load(&address, count, atoi(argv[2]), atoi(argv[3]));
    return 0;
  }
  for (int index = 0; index < count; index++) {
    const int peer = without_delay(accept(listener, NULL, NULL));
    epoll_ctl(poll, EPOLL_CTL_ADD, peer, &(struct epoll_event){EPOLLIN | EPOLLET, {.fd = peer}});
  }
  const clock_t began = clock();
  const double answers = answer(poll);
  printf("%.0f\n", answers * CLOCKS_PER_SEC / (clock() - began));
  wait(NULL);
}
