private import Glibc

/// The limit on the number of files and connections that this process may have open.
package enum OpenFilesLimit {
    /// The highest limit to request.
    ///
    /// Some machines allow a limit a thousand times as high, which Weir does not need.
    private static let most: rlim_t = 1 << 20

    /// Raises the soft limit to the hard limit, up to a maximum.
    ///
    /// Shells set a limit of 1,024 for the sake of programs that call `select`, which Weir does not.
    ///
    /// Source: systemd.exec(5), "LimitNOFILE=".
    package static func raise() {
        var limit = rlimit()
        guard unsafe getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0 else { return }
        let wanted = min(limit.rlim_max, self.most)
        guard limit.rlim_cur < wanted else { return }
        limit.rlim_cur = wanted
        // If the call fails, the old limit stays in effect.
        _ = unsafe setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
    }
}
