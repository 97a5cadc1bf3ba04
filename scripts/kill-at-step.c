// Kills a process after its Nth rename or write to a socket, which are the steps by which any commit takes effect.
//
// LD_PRELOAD this library, and set WEIR_KILL_STEP to N. Each step appends one byte to the file WEIR_STEP_LOG.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

static void step(void) {
    static _Atomic long count;
    int log = open(getenv("WEIR_STEP_LOG"), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
    syscall(SYS_write, log, ".", 1);
    close(log);
    if (++count == atol(getenv("WEIR_KILL_STEP"))) kill(getpid(), SIGKILL);
}

static int is_socket(int descriptor) {
    struct stat status;
    return fstat(descriptor, &status) == 0 && S_ISSOCK(status.st_mode);
}

#define INTERCEPT(type, name, parameters, arguments, is_step) \
    type name parameters { \
        type result = ((type(*) parameters)dlsym(RTLD_NEXT, #name)) arguments; \
        int error = errno; \
        if (result >= 0 && (is_step)) step(); \
        errno = error; \
        return result; \
    }

INTERCEPT(int, rename, (const char *from, const char *to), (from, to), 1)
INTERCEPT(int, renameat, (int a, const char *from, int b, const char *to), (a, from, b, to), 1)
INTERCEPT(ssize_t, send, (int to, const void *bytes, size_t count, int flags), (to, bytes, count, flags), 1)
INTERCEPT(ssize_t, sendmsg, (int to, const struct msghdr *message, int flags), (to, message, flags), 1)
INTERCEPT(ssize_t, write, (int to, const void *bytes, size_t count), (to, bytes, count), is_socket(to))
INTERCEPT(ssize_t, writev, (int to, const struct iovec *parts, int count), (to, parts, count), is_socket(to))
