private import Glibc

/// An asynchronous fsync that runs while a file is still being written, so that the final sync is short.
///
/// The caller must wait for it before closing the file.
@safe
struct BackgroundSync: ~Copyable {
    /// The request in progress, whose address the C library retains until the request completes.
    private var request: UnsafeMutablePointer<aiocb>?

    /// Starts a sync, unless the previous one is still running.
    ///
    /// Throws if the previous one has failed.
    mutating func start(_ descriptor: Int32) throws(SystemFailure) {
        if let request = unsafe self.request, unsafe aio_error(request) == EINPROGRESS { return }
        try self.wait()
        let request = UnsafeMutablePointer<aiocb>.allocate(capacity: 1)
        unsafe request.initialize(to: aiocb())
        unsafe request.pointee.aio_fildes = descriptor
        unsafe request.pointee.aio_sigevent.sigev_notify = Int32(SIGEV_NONE)
        // If the request cannot be queued, the final sync writes the data instead.
        guard unsafe aio_fsync(O_DSYNC, request) == 0 else { return unsafe request.deallocate() }
        unsafe self.request = request
    }

    /// Waits for the running sync, and throws if it has failed.
    ///
    /// The kernel reports a lost write only once, so a later sync of the same file would succeed.
    mutating func wait() throws(SystemFailure) {
        guard let request = unsafe self.request.take() else { return }
        defer { unsafe request.deallocate() }
        while unsafe aio_error(request) == EINPROGRESS { _ = unsafe aio_suspend([UnsafePointer(request)], 1, nil) }
        let code = unsafe aio_error(request)
        guard unsafe aio_return(request) == 0 else { throw SystemFailure(code: code) }
    }
}
