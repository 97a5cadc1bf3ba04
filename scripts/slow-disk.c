// Delays the file syncs of a process, to simulate a failing or overloaded disk.
//
// LD_PRELOAD this library, and name a file in WEIR_SLOW_DISK: while the file exists, each fsync and fdatasync waits for
// the number of milliseconds that it contains.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

static void wait_as_told(void) {
    const char *path = getenv("WEIR_SLOW_DISK");
    FILE *file = path ? fopen(path, "re") : NULL;
    long milliseconds = 0;
    if (!file) return;
    if (fscanf(file, "%ld", &milliseconds) != 1) milliseconds = 0;
    fclose(file);
    struct timespec pause = {milliseconds / 1000, milliseconds % 1000 * 1000000};
    nanosleep(&pause, NULL);
}

int fsync(int descriptor) {
    wait_as_told();
    int (*next)(int) = (int (*)(int))dlsym(RTLD_NEXT, "fsync");
    return next(descriptor);
}

int fdatasync(int descriptor) {
    wait_as_told();
    int (*next)(int) = (int (*)(int))dlsym(RTLD_NEXT, "fdatasync");
    return next(descriptor);
}
