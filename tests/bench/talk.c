/*
 * The server and the client of names.py. The client sends a number, and the server answers with as many bytes.
 *   talk serve                           listens at port 7000
 *   talk IP[:PORT] BYTES QUESTIONS MS    makes connections with so many questions each for so long; prints their number a second
 */
#include <arpa/inet.h>
#include <assert.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { PORT = 7000, BLOCK = 256 * 1024 };
static char block[BLOCK];

static int tcp_socket(void) {
  const int made = socket(AF_INET, SOCK_STREAM, 0);
  assert(setsockopt(made, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) == 0);
  return made;
}

static void *answer(void *descriptor) {
  const int client = (long)descriptor;
  for (long left, sent; recv(client, &left, sizeof left, MSG_WAITALL) == sizeof left;)
    while (left > 0 && (sent = send(client, block, left < BLOCK ? left : BLOCK, MSG_NOSIGNAL)) > 0)
      left -= sent;
  close(client);
  return NULL;
}

static void serve(void) {
  const struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(PORT)};
  const int listener = tcp_socket();
  assert(bind(listener, (const struct sockaddr *)&address, sizeof address) == 0 && listen(listener, 1024) == 0);
  for (pthread_t thread;; pthread_detach(thread))
    assert(pthread_create(&thread, NULL, answer, (void *)(long)accept(listener, NULL, NULL)) == 0);
}

static void ask(const struct sockaddr_in *address, long bytes, long questions) {
  const int server = tcp_socket();
  assert(connect(server, (const struct sockaddr *)address, sizeof *address) == 0);
  while (questions-- > 0) {
    assert(send(server, &bytes, sizeof bytes, 0) == sizeof bytes);
    for (long left = bytes, got; left > 0; left -= got)
      assert((got = recv(server, block, BLOCK, 0)) > 0);
  }
  close(server);
}

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

int main(int argc, char **argv) {
  if (argc == 2)
    serve();
  const char *const host = strtok(argv[1], ":"), *const port = strtok(NULL, "");
  const struct sockaddr_in address = {AF_INET, htons(port ? atoi(port) : PORT), {inet_addr(host)}};
  const double began = now();
  long connections = 0;
  for (; !connections || now() - began < atol(argv[4]) / 1e3; connections++)
    ask(&address, atol(argv[2]), atol(argv[3]));
  printf("%f %ld\n", connections / (now() - began), connections);
}
