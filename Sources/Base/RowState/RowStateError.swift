/// A failure of a ``RowStateStore``, after which its subtask must stop.
package enum RowStateError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The scratch file could not be created, written or read, for example because the disk is full.
    case scratchFile(String)
    /// A key, or an entry with its value, exceeds ``RowStateStore/entryByteLimit``.
    case tooLarge(byteCount: Int)
    /// A chunk of a checkpoint is damaged or has an unknown version.
    case damaged(String)
    /// A key was stored in a subtask that does not own its hash, so a restore would lose it.
    case misrouted

    package var description: String {
        switch self {
        case .scratchFile(let reason):
            "cannot spill state to disk: \(reason); free disk space or raise --memory"
        case .tooLarge(let byteCount):
            "cannot store a key or row of \(byteCount) bytes in state: the limit is 16 MiB; keep fewer or smaller fields"
        case .damaged(let reason):
            "cannot restore the state of a query operator: \(reason); resume from another checkpoint or savepoint"
        case .misrouted:
            "cannot store a key in a subtask that does not own it; this is a bug in Weir, so please report it"
        }
    }
}
