/* A web server for outages.py: it answers each request of a connection with a page of 1 kB that names its node.   pages PORT */
#include <arpa/inet.h>
#include <assert.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static char page[2048];
static int length;

static void *answer(void *descriptor) {
  const int client = (long)descriptor;
  char request[8192];
  for (long held = 0, got; (got = recv(client, request + held, sizeof request - held, 0)) > 0;)
    if ((held += got) >= 4 && !memcmp(request + held - 4, "\r\n\r\n", 4))
      held = 0, send(client, page, length, MSG_NOSIGNAL);
  close(client);
  return NULL;
}

int main(int argc, char **argv) {
  length = sprintf(page, "HTTP/1.1 200 OK\r\nContent-Length: 1000\r\n\r\n%1000s", getenv("SWARM_NODE_NAME"));
  const struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(atoi(argv[1]))};
  const int listener = socket(AF_INET, SOCK_STREAM, 0);
  setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
  setsockopt(listener, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
  assert(bind(listener, (const struct sockaddr *)&address, sizeof address) == 0 && listen(listener, 1024) == 0);
  for (pthread_t thread;; pthread_detach(thread))
    assert(pthread_create(&thread, NULL, answer, (void *)(long)accept(listener, NULL, NULL)) == 0);
}
