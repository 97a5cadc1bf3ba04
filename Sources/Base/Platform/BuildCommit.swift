private import Glibc

/// The commit that this program was built from.
package enum BuildCommit {
    /// The abbreviated Git hash, or nil if it is unknown, as in tests.
    ///
    /// The hash has the suffix `-dirty` if there were uncommitted changes. Only `weir` itself links CCommit, so that a
    /// new commit recompiles nothing else. The symbol that holds the hash is therefore looked up by name at run time.
    package static var text: String? {
        guard let symbol = unsafe dlsym(nil, "weir_commit") else { return nil }
        let text = unsafe String(cString: symbol.assumingMemoryBound(to: CChar.self))
        return text.hasPrefix("$") ? nil : text
    }
}
