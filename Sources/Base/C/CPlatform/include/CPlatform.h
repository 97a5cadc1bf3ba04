#ifndef WEIR_CPLATFORM_H
#define WEIR_CPLATFORM_H
/* Wrappers for what Swift's Glibc module does not expose: macros, and functions that require _GNU_SOURCE. */
#include <stddef.h>

/* Pins the calling thread to one processor. Returns 0 or an errno. */
int weir_pin_current_thread(int cpu);

/* Lets the calling thread run on all processors of the process, even if its creator was pinned. Returns 0 or an errno. */
int weir_unpin_current_thread(void);

/*
 * Unpins all future threads that are created with default attributes, as libraries do. Returns 0 or an errno. Such threads
 * would otherwise inherit the affinity of the thread that calls the library: pthread_create(3), "Linux-specific details".
 */
int weir_unpin_new_threads(void);

/* Writes at most `limit` processors that this process may use to `cpus`. Returns their number, or -1 with errno set. */
int weir_allowed_cpus(int *cpus, int limit);

/* Sets the name of the calling thread, of which at most 15 bytes are used. Returns 0 or an errno. */
int weir_name_current_thread(const char *name);

/* Sets the nice value of the calling thread to lower its priority. Returns 0 or an errno. */
int weir_yield_to_other_threads(int nice);

/* Gives the calling thread the nice value of the parent process's main thread. Returns 0 or an errno. */
int weir_take_priority_of_parent(void);

/* Returns the name of an errno, such as "ENOSPC", or NULL for an unknown number. */
const char *weir_errno_name(int code);

/* Opens an unnamed file on the file system of `directory`. Returns the descriptor, or -1 with errno set. */
int weir_open_unnamed(const char *directory);

/* Returns a number that distinguishes files that have had the same inode number, or 0 if the file system has none. */
unsigned long long weir_inode_generation(int descriptor);

/* Deallocates the disk space of a range of a file. Returns 0, or -1 with errno set. */
int weir_punch_hole(int descriptor, long long offset, long long length);

/*
 * Installs handlers for SIGINT and SIGTERM that write the signal number, as one byte, to a pipe. Returns the read end
 * of the pipe, or -1 with errno set. Only one watch can be active at a time.
 */
int weir_watch_signals(void);

/* Unblocks SIGINT and SIGTERM in the calling thread, in case the parent process had blocked them. */
void weir_accept_signals(void);

/* Restores the previous signal handlers and closes the write end of the pipe, so that the reader sees end of file. */
void weir_unwatch_signals(void);

/* Makes malloc return blocks larger than `bytes` to the kernel when they are freed. */
void weir_return_large_blocks(int bytes);

/* Returns malloc's free memory to the kernel. */
void weir_return_free_memory(void);

/* Returns the pages of the calling thread's stack that only deeper calls have used to the kernel. */
void weir_return_unused_stack(void);

/* Creates a close-on-exec pipe, with the read end in `ends[0]`. Returns 0 or an errno. */
int weir_make_pipe(int ends[2]);

/*
 * Starts a program whose descriptor 3 is connected to `channel`, and whose output goes to standard error. The kernel
 * kills its process group when `lifeline` is closed. Returns 0 or an errno.
 */
int weir_start_attached(const char *path, char *const arguments[], int *identifier, int *channel, int *lifeline);

/*
 * Starts a program with a NULL-terminated list of arguments. Returns 0 or an errno.
 *
 * The child inherits the environment plus `variable` and, unless it is empty, `tuning`, both given as NAME=value. Its
 * standard input and output are /dev/null, and its standard error is `errors`. It inherits no other descriptors, so it
 * cannot keep a connection or lock of this process open. It has its own process group, so that Ctrl-C reaches only this
 * process.
 */
int weir_start_program(
    const char *path, char *const arguments[], const char *variable, const char *tuning, int errors, int *identifier
);

/* Returns whether a path is on a file system whose every change passes through this kernel. */
int weir_is_local_file_system(const char *path);

/* Makes this process the preferred victim of the kernel's OOM killer. Returns 0 or an errno. */
int weir_offer_to_out_of_memory(void);

/*
 * Returns the recent delivery rate of a TCP connection in bytes per second, or 0 if it is unknown or limited by the sender.
 */
long long weir_network_rate(int descriptor);

/* Returns the width of a terminal in columns, or 0 if the descriptor is not a terminal or the width is unknown. */
int weir_terminal_width(int descriptor);
#endif
