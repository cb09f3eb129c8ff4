/* Preloaded into a node: threads that stand still.
 *
 * BLOCKED_THREADS names a directory. While it has a file with the name of a thread, that thread does not return from
 * waiting for its sockets. A file beside it, NAME.hit, says that the thread is blocked. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <unistd.h>

static void block_if_named(const char *directory) {
    char name[16] = {0}, path[PATH_MAX], hit[PATH_MAX];
    prctl(PR_GET_NAME, name);
    snprintf(path, sizeof path, "%s/%s", directory, name);
    if (access(path, F_OK) != 0) return;

    snprintf(hit, sizeof hit, "%s/%s.hit", directory, name);
    close(creat(hit, 0600));
    while (access(path, F_OK) == 0) usleep(5000);
    unlink(hit);
}

int epoll_wait(int epoll, struct epoll_event *events, int events_max, int timeout) {
    int (*real)(int, struct epoll_event *, int, int) = dlsym(RTLD_NEXT, "epoll_wait");
    int count = real(epoll, events, events_max, timeout);
    int before = errno;
    const char *directory = getenv("BLOCKED_THREADS");
    if (directory) block_if_named(directory);
    errno = before;
    return count;
}
