internal import Columns
internal import Environment
internal import Locks
internal import Platform

/// The body of a response, which is complete before its first byte is sent, so that the status reports every failure.
final class ResponseSpool: Sendable {
    private struct State {
        var file: (any DiskFile)?
        var fileBytes = 0
        var tail: [UInt8] = []
        var failure: QueryError?
    }

    /// The size of the parts that the node reads, and of the largest body that stays in memory.
    private static let partBytes = 1 << 20
    private static let bytesLimit = 1 << 30

    /// The limit on the files of all responses.
    private static let totalBytesLimit = 4 << 30
    private static let totalBytes = Atomic(0)

    private let state = Mutex(State())

    deinit { Self.totalBytes.subtract(self.state.withLock { $0.fileBytes }, ordering: .relaxed) }

    var byteCount: Int { self.state.withLock { $0.fileBytes + $0.tail.count } }

    /// The reason why the body is incomplete, if it is.
    var failure: QueryError? { self.state.withLock { $0.failure } }

    func append(text: String) { _ = self.append(Array(text.utf8)) }

    /// Appends bytes, and returns false if the body has failed.
    func append(_ bytes: [UInt8]) -> Bool {
        self.state.withLock { state in
            guard state.failure == nil else { return false }
            state.tail += bytes
            if state.tail.count > Self.partBytes { state.failure = Self.flush(&state) }
            return state.failure == nil
        }
    }

    private static func flush(_ state: inout State) -> QueryError? {
        let bytes = exchange(&state.tail, with: [])
        state.fileBytes += bytes.count
        let help = "add LIMIT, or read the rows with a PostgreSQL client"
        guard self.totalBytes.add(bytes.count, ordering: .relaxed).newValue <= self.totalBytesLimit else {
            return QueryError("insufficient-resources", "the unsent responses of this node exceed 4 GiB", help: help)
        }
        guard state.fileBytes <= self.bytesLimit else {
            return QueryError("limit-exceeded", "the response exceeds 1 GiB", help: help)
        }
        do {
            let file = try state.file ?? LocalDisk().createUnnamedFile(in: LocalScratchSpace.standardDirectory)
            state.file = file
            try unsafe bytes.withUnsafeBytes { try unsafe file.append($0) }
            return nil
        } catch {
            return QueryError("insufficient-resources", "cannot store the response: \(error)", help: help)
        }
    }

    /// Returns the part that starts at an offset, which is empty if it cannot be read.
    func part(from offset: Int) -> [UInt8] {
        self.state.withLock { state in
            guard let file = state.file, offset < state.fileBytes else { return state.tail }
            return unsafe [UInt8](unsafeUninitializedCapacity: Self.partBytes) { buffer, count in
                let target = unsafe UnsafeMutableRawBufferPointer(start: buffer.baseAddress, count: Self.partBytes)
                count = (try? unsafe file.read(at: Int64(offset), into: target)) ?? 0
            }
        }
    }
}
