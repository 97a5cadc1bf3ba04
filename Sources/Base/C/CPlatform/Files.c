#define _GNU_SOURCE
#include "CPlatform.h"
#include <fcntl.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/vfs.h>

unsigned long long weir_inode_generation(int descriptor) {
    long generation = 0;
    if (ioctl(descriptor, FS_IOC_GETVERSION, &generation) == 0 && generation != 0) return (unsigned)generation;
    /* OverlayFS does not forward this ioctl. Fall back to the creation time, which is only as precise as a kernel tick. */
    struct statx status;
    if (statx(descriptor, "", AT_EMPTY_PATH, STATX_BTIME, &status) != 0 || !(status.stx_mask & STATX_BTIME)) return 0;
    return (unsigned long long)status.stx_btime.tv_sec * 1000000000 + status.stx_btime.tv_nsec;
}

int weir_is_local_file_system(const char *path) {
    enum { zfs_magic = 0x2fc12fc1 };
    struct statfs status;
    if (statfs(path, &status) != 0) return 0;
    switch ((unsigned)status.f_type) {
    case EXT4_SUPER_MAGIC: case XFS_SUPER_MAGIC: case BTRFS_SUPER_MAGIC: case F2FS_SUPER_MAGIC: case TMPFS_MAGIC:
    case OVERLAYFS_SUPER_MAGIC: case zfs_magic:
        return 1;
    default:
        return 0;
    }
}
