package import ConnectorKit
private import Glibc
private import Locks
internal import PathCalls

/// A sink that writes a single file, which it creates or replaces atomically.
///
/// The data is written in the hidden staging directory `.NAME.weir-tmp-RUN/` next to the file, which is locked as in
/// ``PathSink``. A killed run leaves that directory unlocked, and the next run for the same file removes it.
final class SingleFileSink: Sink {
    private struct State: ~Copyable {
        var lock: RunLock?
        var createdDirectories: [String] = []
        var isCommitted = false
        var hasReplacedFile = false
    }

    /// The maximum number of characters from the file name that are included in the staging directory's name.
    private static let nameLimit = 40

    let summary: String
    private let options: PathSinkOptions

    /// The path with symbolic links resolved, so that a link keeps pointing to the output.
    private let target: String
    private let directory: OutputDirectory
    private let stagePrefix: String
    private let stageName: String
    private let state = Mutex(State())

    init(path: String, options: PathSinkOptions, stageName: String? = nil) {
        self.summary = path
        self.options = options
        self.target = OutputDirectory.realPath(path) ?? path
        self.directory = OutputDirectory(path: OutputDirectory.parent(of: self.target))
        let name =
            "." + String(self.target.split(separator: "/").last?.unicodeScalars.prefix(Self.nameLimit) ?? .init())
        self.stagePrefix = name + OutputDirectory.stagePrefix
        self.stageName = stageName ?? name + OutputDirectory.newStageName()
    }

    var ticket: String? { self.stageName }

    func joined(by ticket: String) throws(ConnectorError) -> (any Sink)? {
        guard ticket.hasPrefix(self.stagePrefix), !ticket.contains("/") else { return nil }
        // The name is unique, so any process that can see it must be on the same file system.
        guard try OutputDirectory.status(self.directory.file(ticket)) != nil else { return nil }
        return SingleFileSink(path: self.summary, options: self.options, stageName: ticket)
    }

    func checkSpares(_ resources: [String]) throws(ConnectorError) {
        guard try OutputDirectory.status(self.target) != nil else { return }
        guard resources.contains(where: { OutputDirectory.realPath($0) == self.target }) else { return }
        throw self.refusal("it is also an input of the job; write to another file, and rename it afterwards")
    }

    func prepare() throws(ConnectorError) {
        guard !GuardedPaths.include(self.target) else {
            throw SystemFailure(code: EACCES).error("write '\(self.summary)'")
        }
        if let existing = try OutputDirectory.status(self.target) {
            guard existing.kind == .file else {
                throw self.refusal("it exists and is not a regular file; choose another path")
            }
            try TableLayout.checkIsNoPartition(
                OutputDirectory.realPath(self.target) ?? self.target,
                isFile: true,
                summary: self.summary
            ) {
                (try? OutputDirectory.status($0)) != nil
            }
            guard self.options.replacesOutput else {
                throw self.refusal("it already exists; remove it, or allow overwriting")
            }
            guard PathCalls.access(self.target, W_OK) == 0 else {
                throw SystemFailure.last.error("write '\(self.summary)'")
            }
        }
        try self.state.withLock { state throws(ConnectorError) in
            state.createdDirectories = try self.directory.create(isDurable: self.options.isDurable)
            do throws(ConnectorError) {
                self.removeLeftovers()
                state.lock = try self.directory.makeStage(self.stageName, isDurable: false)
            } catch {
                self.directory.removeCreated(state.createdDirectories)
                throw error
            }
        }
    }

    /// Removes the staging directories of killed runs on a best-effort basis.
    private func removeLeftovers() {
        for name in (try? self.directory.names()) ?? [] where name.hasPrefix(self.stagePrefix) {
            guard let lock = try? RunLock.take(self.directory.file(name), creates: false, waiting: 0) else { continue }
            try? self.directory.removeStage(name)
            _ = consume lock
        }
    }

    func makeWriter(partition: Int, attempt: Int, contentType: SinkContent) throws(ConnectorError) -> any SinkWriter {
        let token = "\(self.stageName)/\(OutputDirectory.partName(partition)).a\(attempt)"
        let path = self.directory.file(token)
        return try PartWriter(path: path, token: token, partition: partition, attempt: attempt, options: self.options)
    }

    func commit(_ parts: [SinkPart]) throws(ConnectorError) {
        guard parts.count == 1, let part = parts.first, part.token.hasPrefix(self.stageName + "/") else {
            let message =
                "cannot write '\(self.summary)': a single file must be written as one part, but the job wrote "
                + "\(parts.count)"
            throw ConnectorError(.internal, retry: .never, message)
        }
        try self.state.withLock { state throws(ConnectorError) in
            if !state.isCommitted {
                let written = self.directory.file(part.token)
                if let mode = PathCalls.permissions(self.target) {
                    _ = PathCalls.change(written, to: mode)
                    state.hasReplacedFile = true
                }
                guard PathCalls.rename(written, to: self.target) == 0 else {
                    throw SystemFailure.last.error("write '\(self.summary)'")
                }
                state.isCommitted = true
            }
            state.lock = nil
            try self.directory.removeStage(self.stageName)
            if self.options.isDurable { try OutputDirectory.synchronize(self.directory.path) }
        }
    }

    func abort() {
        self.state.withLock { state in
            state.lock = nil
            try? self.directory.removeStage(self.stageName)
            // A replaced file cannot be restored, and keeping the complete new file is better than leaving no file.
            if state.isCommitted, !state.hasReplacedFile { _ = PathCalls.unlink(self.target) }
            self.directory.removeCreated(state.createdDirectories)
            (state.isCommitted, state.createdDirectories) = (false, [])
        }
    }

    private func refusal(_ reason: String) -> ConnectorError {
        ConnectorError(.user, retry: .never, "cannot write '\(self.summary)': \(reason)")
    }
}

extension PathSink: FileSink {
    package var singleFile: any Sink { SingleFileSink(path: self.path, options: self.options) }

    package func namingParts(suffix: String) -> any Sink {
        var options = self.options
        options.partSuffix = suffix
        return PathSink(path: self.path, options: options)
    }

    package func partitioned(suffix: String, columns: String) -> any Sink {
        var options = self.options
        (options.partSuffix, options.isPartitioned, options.columns) = (suffix, true, columns)
        return PathSink(path: self.path, options: options)
    }
}
