#ifndef WEIR_CPLATFORM_H
#define WEIR_CPLATFORM_H
/* What Glibc's Swift module can't express: macros and functions behind _GNU_SOURCE. */
#include <stddef.h>

/* Pins the calling thread to one processor; 0 or an errno. */
int weir_pin_current_thread(int cpu);

/* Lets the calling thread run on every processor of the process, whatever the one that made it was pinned to; 0 or an errno. */
int weir_unpin_current_thread(void);

/*
 * The same for threads that are made from now on without attributes, as libraries make them; 0 or an errno. Without this they
 * keep to the processor of the thread that calls the library: pthread_create(3), "Linux-specific details".
 */
int weir_unpin_new_threads(void);

/* Writes the processors that this process may use into `cpus`, at most `limit`; their number, or -1 with errno set. */
int weir_allowed_cpus(int *cpus, int limit);

/* Names the calling thread as tools show it: at most 15 bytes count; 0 or an errno. */
int weir_name_current_thread(const char *name);

/* Lets the calling thread have less of the processors than others want; 0 or an errno. */
int weir_yield_to_other_threads(int nice);

/* Gives the calling thread the nice value of the parent process's first thread; 0 or an errno. */
int weir_take_priority_of_parent(void);

/* "ENOSPC" for ENOSPC; NULL for a number that isn't one. */
const char *weir_errno_name(int code);

/* Opens a file without a name on the disk of `directory`; the descriptor, or -1 with errno set. */
int weir_open_unnamed(const char *directory);

/* Returns a number that distinguishes files that have had the same inode number, or 0 if the file system has none. */
unsigned long long weir_inode_generation(int descriptor);

/* Gives the space of a range of a file back to the disk; 0, or -1 with errno set. */
int weir_punch_hole(int descriptor, long long offset, long long length);

/*
 * Catches SIGINT and SIGTERM: from now on each writes its number, a byte, to a pipe, whose reading end is returned;
 * -1 with errno set. At most one watch at a time.
 */
int weir_watch_signals(void);

/* Lets SIGINT and SIGTERM come to the calling thread, even if whoever started the process had them blocked. */
void weir_accept_signals(void);

/* Gives the signals their old meaning back and closes the writing end, so that the reader sees the end. */
void weir_unwatch_signals(void);

/* Makes malloc give blocks of more than `bytes` back to the kernel when they are freed. */
void weir_return_large_blocks(int bytes);

/* Gives memory back to the kernel that malloc has free. */
void weir_return_free_memory(void);

/* Makes a pipe that no other program gets, its reading end first; 0 or an errno. */
int weir_make_pipe(int ends[2]);

/*
 * Starts a program with its arguments, NULL behind the last; 0 or an errno.
 *
 * It gets the variables of this process and one more, `variable`, as NAME=value. Its standard input and output are /dev/null,
 * standard error is the descriptor `errors`, and no other descriptor is passed on: a connection or a lock of this process ends with it.
 * It has a process group of its own, so that Ctrl-C reaches only this process.
 */
int weir_start_program(
    const char *path, char *const arguments[], const char *variable, int errors, int *identifier
);

/* Makes the kernel end this process before others where memory runs out; 0 or an errno. */
int weir_offer_to_out_of_memory(void);

/*
 * How many bytes a second the network took of a TCP connection lately; 0 where that isn't known, or whoever sends was slower.
 */
long long weir_network_rate(int descriptor);

/* The width of the terminal behind a descriptor in columns; 0 where it is none or doesn't say. */
int weir_terminal_width(int descriptor);
#endif
