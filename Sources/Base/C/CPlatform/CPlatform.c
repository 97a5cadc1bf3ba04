#define _GNU_SOURCE
#include "CPlatform.h"
#include <errno.h>
#include <fcntl.h>
#include <malloc.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <spawn.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

int weir_pin_current_thread(int cpu) {
    cpu_set_t set;
    CPU_ZERO(&set);
    CPU_SET(cpu, &set);
    return pthread_setaffinity_np(pthread_self(), sizeof set, &set);
}

/* The kernel rejects a CPU set that is smaller than its own. No known machine has more than 8,192 processors. */
enum { largest_cpu_count = 8192 };

/* Returns the CPU set of the main thread, which is never pinned, or NULL with errno set. */
static cpu_set_t *process_cpus(size_t *size) {
    cpu_set_t *set = CPU_ALLOC(largest_cpu_count);
    if (set == NULL) {
        errno = ENOMEM;
        return NULL;
    }
    *size = CPU_ALLOC_SIZE(largest_cpu_count);
    CPU_ZERO_S(*size, set);
    if (sched_getaffinity(getpid(), *size, set) == 0) return set;
    int code = errno;
    CPU_FREE(set);
    errno = code;
    return NULL;
}

int weir_allowed_cpus(int *cpus, int limit) {
    size_t size;
    cpu_set_t *set = process_cpus(&size);
    if (set == NULL) return -1;
    int count = 0;
    for (int cpu = 0; cpu < largest_cpu_count && count < limit; cpu++)
        if (CPU_ISSET_S(cpu, size, set)) cpus[count++] = cpu;
    CPU_FREE(set);
    return count;
}

int weir_unpin_current_thread(void) {
    size_t size;
    cpu_set_t *set = process_cpus(&size);
    if (set == NULL) return errno;
    int code = pthread_setaffinity_np(pthread_self(), size, set);
    CPU_FREE(set);
    return code;
}

int weir_unpin_new_threads(void) {
    size_t size;
    cpu_set_t *set = process_cpus(&size);
    if (set == NULL) return errno;
    pthread_attr_t attributes;
    int code = pthread_getattr_default_np(&attributes);
    if (code == 0) {
        code = pthread_attr_setaffinity_np(&attributes, size, set);
        if (code == 0) code = pthread_setattr_default_np(&attributes);
        pthread_attr_destroy(&attributes);
    }
    CPU_FREE(set);
    return code;
}

int weir_name_current_thread(const char *name) {
    char text[16] = {0};
    strncpy(text, name, sizeof text - 1);
    return pthread_setname_np(pthread_self(), text);
}

int weir_yield_to_other_threads(int nice) {
    int base = getpriority(PRIO_PROCESS, (id_t)getpid());
    return setpriority(PRIO_PROCESS, (id_t)gettid(), base + nice) == 0 ? 0 : errno;
}

int weir_take_priority_of_parent(void) {
    /* -1 is also a valid priority, so only errno indicates a failure. */
    errno = 0;
    int nice = getpriority(PRIO_PROCESS, (id_t)getppid());
    if (nice == -1 && errno != 0) return errno;
    return setpriority(PRIO_PROCESS, 0, nice) == 0 ? 0 : errno;
}

const char *weir_errno_name(int code) { return strerrorname_np(code); }

int weir_terminal_width(int descriptor) {
    struct winsize size;
    memset(&size, 0, sizeof size);
    return ioctl(descriptor, TIOCGWINSZ, &size) == 0 ? size.ws_col : 0;
}

int weir_open_unnamed(const char *directory) { return open(directory, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600); }

int weir_punch_hole(int descriptor, long long offset, long long length) {
    return fallocate(descriptor, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset, length);
}

static int signal_pipe[2] = {-1, -1};
static struct sigaction previous_interrupt, previous_terminate;

/* A signal handler can run on any thread at any point, so it uses only write(2) and errno. */
static void report_signal(int number) {
    int saved = errno;
    unsigned char byte = (unsigned char)number;
    /* A full pipe already holds thousands of unread signals, so a failed write can be ignored. */
    ssize_t written = write(signal_pipe[1], &byte, 1);
    (void)written;
    errno = saved;
}

int weir_watch_signals(void) {
    if (pipe2(signal_pipe, O_CLOEXEC) != 0) return -1;
    fcntl(signal_pipe[1], F_SETFL, O_NONBLOCK);
    struct sigaction action;
    memset(&action, 0, sizeof action);
    action.sa_handler = report_signal;
    action.sa_flags = SA_RESTART;
    sigemptyset(&action.sa_mask);
    sigaction(SIGINT, &action, &previous_interrupt);
    sigaction(SIGTERM, &action, &previous_terminate);
    return signal_pipe[0];
}

void weir_accept_signals(void) {
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    pthread_sigmask(SIG_UNBLOCK, &signals, NULL);
}

void weir_unwatch_signals(void) {
    sigaction(SIGINT, &previous_interrupt, NULL);
    sigaction(SIGTERM, &previous_terminate, NULL);
    /* Closing the write end wakes the reader, which closes the read end. */
    close(signal_pipe[1]);
}

void weir_return_large_blocks(int bytes) {
    /* Setting either threshold also stops malloc from raising both whenever a large block is freed. */
    mallopt(M_MMAP_THRESHOLD, bytes);
    mallopt(M_TRIM_THRESHOLD, 2 * bytes);
}

void weir_return_free_memory(void) { malloc_trim(0); }

void weir_return_unused_stack(void) {
    pthread_attr_t attributes;
    if (pthread_getattr_np(pthread_self(), &attributes) != 0) return;
    void *lowest = NULL;
    size_t size = 0;
    int failure = pthread_attr_getstack(&attributes, &lowest, &size);
    pthread_attr_destroy(&attributes);
    /* The margin covers this frame, the red zone and the call of madvise. */
    uintptr_t page = (uintptr_t)sysconf(_SC_PAGESIZE), start = (uintptr_t)lowest;
    uintptr_t end = ((uintptr_t)__builtin_frame_address(0) & ~(page - 1)) - 2 * page;
    if (failure == 0 && end > start && end < start + size) madvise(lowest, end - start, MADV_DONTNEED);
}

extern char **environ;

int weir_make_pipe(int ends[2]) { return pipe2(ends, O_CLOEXEC) == 0 ? 0 : errno; }

/* Starts a program in its own process group, with the default handling of all signals. */
static int spawn(
    const char *path, const posix_spawn_file_actions_t *actions, char *const arguments[], char *const variables[],
    int *identifier
) {
    /* A process that ignores SIGCHLD, which it can inherit, cannot get the exit status of its children: wait(2), NOTES. */
    struct sigaction child;
    if (sigaction(SIGCHLD, NULL, &child) == 0 && child.sa_handler == SIG_IGN) signal(SIGCHLD, SIG_DFL);

    posix_spawnattr_t attributes;
    posix_spawnattr_init(&attributes);
    sigset_t none, all;
    sigemptyset(&none);
    sigfillset(&all);
    posix_spawnattr_setsigmask(&attributes, &none);
    posix_spawnattr_setsigdefault(&attributes, &all);
    posix_spawnattr_setpgroup(&attributes, 0);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETPGROUP);
    pid_t started = 0;
    int code = posix_spawnp(&started, path, actions, &attributes, arguments, variables);
    *identifier = started;
    posix_spawnattr_destroy(&attributes);
    return code;
}

int weir_start_program(
    const char *path, char *const arguments[], const char *variable, const char *tuning, int errors, int *identifier
) {
    size_t count = 0;
    while (environ[count] != NULL) count++;
    char **variables = malloc((count + 3) * sizeof *variables);
    if (variables == NULL) return ENOMEM;
    memcpy(variables, environ, count * sizeof *variables);
    variables[count] = (char *)variable;
    variables[count + 1] = *tuning == 0 ? NULL : (char *)tuning;
    variables[count + 2] = NULL;

    posix_spawn_file_actions_t actions;
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
    posix_spawn_file_actions_addopen(&actions, STDOUT_FILENO, "/dev/null", O_WRONLY, 0);
    posix_spawn_file_actions_adddup2(&actions, errors, STDERR_FILENO);
    posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1);
    int code = spawn(path, &actions, arguments, variables, identifier);
    posix_spawn_file_actions_destroy(&actions);
    free(variables);
    return code;
}

/* Moves a descriptor above those that an attached child receives, so that no action of the spawn overwrites it. */
static int raise_descriptor(int descriptor) {
    int raised = fcntl(descriptor, F_DUPFD_CLOEXEC, 5);
    close(descriptor);
    return raised;
}

int weir_start_attached(const char *path, char *const arguments[], int *identifier, int *channel, int *lifeline) {
    int sockets[2], ends[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, sockets) != 0) return errno;
    if (pipe2(ends, O_CLOEXEC) != 0) {
        int code = errno;
        close(sockets[0]);
        close(sockets[1]);
        return code;
    }
    sockets[1] = raise_descriptor(sockets[1]);
    ends[0] = raise_descriptor(ends[0]);
    posix_spawn_file_actions_t actions;
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
    posix_spawn_file_actions_adddup2(&actions, STDERR_FILENO, STDOUT_FILENO);
    posix_spawn_file_actions_adddup2(&actions, sockets[1], 3);
    posix_spawn_file_actions_adddup2(&actions, ends[0], 4);
    posix_spawn_file_actions_addclosefrom_np(&actions, 5);
    int code = sockets[1] < 0 || ends[0] < 0 ? EMFILE : spawn(path, &actions, arguments, environ, identifier);
    posix_spawn_file_actions_destroy(&actions);
    if (code == 0) {
        /* The kernel sends the signal when the last writer closes the pipe: fcntl(2), "Managing signals". */
        fcntl(ends[0], F_SETOWN, -*identifier);
        fcntl(ends[0], F_SETSIG, SIGKILL);
        fcntl(ends[0], F_SETFL, O_ASYNC);
        *channel = sockets[0];
        *lifeline = ends[1];
    } else {
        close(sockets[0]);
        close(ends[1]);
    }
    close(sockets[1]);
    close(ends[0]);
    return code;
}

int weir_offer_to_out_of_memory(void) {
    FILE *file = fopen("/proc/self/oom_score_adj", "we");
    if (file == NULL) return errno;
    int written = fputs("500", file);
    return fclose(file) == 0 && written >= 0 ? 0 : errno;
}
