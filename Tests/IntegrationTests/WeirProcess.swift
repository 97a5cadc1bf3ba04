import Foundation
import Testing

/// One process of the binary that was built with the tests.
///
/// An instance is confined to one test.
final class WeirProcess {
    /// The exit code and output of a process.
    struct Outcome {
        /// The exit code, or 128 plus the number of the signal that ended the process.
        let code: Int32
        let results: String
        let notes: String

        /// Decodes the summary that `--json` printed.
        func report() throws -> RunSummary {
            try JSONDecoder().decode(RunSummary.self, from: Data(self.results.utf8))
        }
    }

    /// A timeout far above what any of these runs needs, even on a busy machine.
    static let secondsLimit = 120

    private let process = Process()
    private let ended = DispatchSemaphore(value: 0)
    private let folder: TemporaryFolder

    /// Starts `weir` with `arguments` in `folder`, against which relative paths in the program are resolved.
    ///
    /// `prefix` is a wrapper command, for example one that sets limits. `environment` is added to the environment of
    /// the tests. `input` becomes standard input, which is empty if it is nil.
    init(
        _ arguments: [String],
        in folder: TemporaryFolder,
        prefix: [String] = [],
        environment: [String: String] = [:],
        input: FileHandle? = nil
    ) throws {
        let command = prefix + [Self.binary] + arguments
        self.folder = folder
        self.process.executableURL = URL(filePath: command[0])
        self.process.arguments = Array(command.dropFirst())
        self.process.currentDirectoryURL = URL(filePath: folder.path)
        self.process.environment = ProcessInfo.processInfo.environment.merging(environment) { $1 }
        self.process.standardInput = input ?? FileHandle.nullDevice
        // Files are used instead of pipes, so that no reader is needed however much the process writes.
        self.process.standardOutput = try folder.open("results.log")
        self.process.standardError = try folder.open("notes.log")
        self.process.terminationHandler = { [ended] _ in ended.signal() }
        try self.process.run()
    }

    deinit {
        if self.process.isRunning { self.send(SIGKILL) }
    }

    func send(_ signal: Int32) {
        kill(self.process.processIdentifier, signal)
    }

    /// The child processes that are still running.
    var children: [Int32] {
        let names = (try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? []
        return names.compactMap { Int32($0) }.filter { Self.parent(of: $0) == self.process.processIdentifier }.sorted()
    }

    /// Returns the parent of a running process.
    private static func parent(of process: Int32) -> Int32? {
        guard let text = try? String(contentsOfFile: "/proc/\(process)/stat", encoding: .utf8) else { return nil }
        // The program name, in parentheses, may contain any character.
        guard let end = text.lastIndex(of: ")") else { return nil }
        let fields = text[end...].split(separator: " ")
        return fields.count > 2 && fields[1] != "Z" ? Int32(fields[2]) : nil
    }

    /// Waits for the process to exit.
    func wait() throws -> Outcome {
        let isEnded = self.ended.wait(timeout: .now() + .seconds(Self.secondsLimit)) == .success
        if !isEnded {
            self.send(SIGKILL)
            self.ended.wait()
        }
        #expect(isEnded, "the process did not exit within \(Self.secondsLimit) s")
        let isSignal = self.process.terminationReason == .uncaughtSignal
        return Outcome(
            code: isSignal ? 128 + self.process.terminationStatus : self.process.terminationStatus,
            results: String(decoding: try self.folder.read("results.log"), as: UTF8.self),
            notes: String(decoding: try self.folder.read("notes.log"), as: UTF8.self)
        )
    }

    /// Polls `condition` until it holds, and fails if the process exits or the timeout expires first.
    func wait(until what: Comment, _ condition: () -> Bool) throws {
        let deadline = ContinuousClock.now + .seconds(Self.secondsLimit)
        while !condition() {
            try #require(self.process.isRunning && ContinuousClock.now < deadline, what)
            // There is no event to wait for, so sleep briefly to avoid a busy loop.
            poll(nil, 0, 2)
        }
    }

    /// The path of `weir`, which is in the same directory as the test executable.
    private static var binary: String {
        Bundle.main.bundleURL.appending(path: "weir").path
    }
}

/// The fields of the `weir run --json` summary that the tests examine.
struct RunSummary: Decodable {
    struct Job: Decodable {
        let name: String
        let state: String
        let inputBytes: Int
        let inputRecords: Int
        let mappedPairs: Int
        let shuffledRows: Int
        let shuffledBytes: Int
        let reducedKeys: Int
        let outputRecords: Int
        let spilledBytes: Int
        let rejectedRecords: Int
        let rejectedExamples: [String]
        let failure: String?
    }

    let state: String
    let jobs: [Job]
    let peakAnonymousBytes: Int
    let failure: String?
}
