private import CPlatform

/// The heap of this process.
package enum HeapMemory {
    /// The size above which freed blocks are returned to the kernel.
    ///
    /// Few allocations are larger: only tables and the buffers of single long records.
    private static let keptBytes = 4 << 20

    /// Makes the allocator return large blocks to the kernel as soon as they are freed.
    ///
    /// Otherwise the allocator retains enough memory for the largest blocks of every thread. Call this before starting
    /// any threads.
    package static func returnLargeBlocks() {
        weir_return_large_blocks(Int32(self.keptBytes))
    }

    /// The environment variable that shrinks each thread's cache of freed blocks, or nothing if the user tunes glibc.
    ///
    /// The cache cannot be changed or emptied once a process runs, and ``returnFree()`` does not reach it.
    static var tuningForIdleThreads: String {
        ProcessEnvironment.value("GLIBC_TUNABLES") == nil ? "GLIBC_TUNABLES=glibc.malloc.tcache_count=1" : ""
    }

    /// Returns freed memory to the kernel.
    ///
    /// The allocator would otherwise retain it until the process exits. This takes milliseconds, during which other
    /// threads that allocate may block.
    package static func returnFree() { if OperatingSystem.simulated == nil { weir_return_free_memory() } }

    /// Returns the part of the calling thread's stack that only earlier, deeper calls have used.
    package static func returnUnusedStack() { if OperatingSystem.simulated == nil { weir_return_unused_stack() } }
}
