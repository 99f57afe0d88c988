/*
 * Stands for a version that was started as a child for its trial (swarmlet/updates/trial.py), since a shell, a container
 * or a service manager watches this process. It passes signals on and ends as the child does, with no interpreter in memory.
 */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "launcher.h"

/* The child's process id, and the descriptor whose end tells the child that this process is gone. */
#define VARIABLE "SWARMLET_WAIT_FOR"
/* The child's exit code that asks for a new start of the installed program. */
#define RESTART 75

/* Returns the exit code of `child`. Process 1 of a container also gets orphans, which are reaped here. */
static int wait_for(pid_t child, const sigset_t *signals) {
  for (;;) {
    int status;
    pid_t ended;
    while ((ended = waitpid(-1, &status, WNOHANG)) > 0)
      if (ended == child)
        return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
    if (ended < 0)
      return 1;
    const int number = sigwaitinfo(signals, NULL);
    if (number > 0 && number != SIGCHLD)
      kill(child, number);
  }
}

void wait_if_asked(void) {
  static const int numbers[] = {SIGCHLD, SIGTERM, SIGINT, SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2};
  const char *asked = getenv(VARIABLE);
  int child, descriptor;
  if (!asked || sscanf(asked, "%d %d", &child, &descriptor) != 2 || child <= 1)
    return;
  sigset_t signals;
  sigemptyset(&signals);
  for (size_t index = 0; index < sizeof numbers / sizeof *numbers; index++)
    sigaddset(&signals, numbers[index]);
  sigprocmask(SIG_BLOCK, &signals, NULL);
  const int code = wait_for(child, &signals);
  if (code != RESTART)
    exit(code);
  close(descriptor);
  unsetenv(VARIABLE);
  sigprocmask(SIG_UNBLOCK, &signals, NULL);
}
