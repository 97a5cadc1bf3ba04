internal import Columns
internal import ConnectorKit
internal import Environment
package import FluentSyntax
internal import Foundation
internal import HTTPCalls
internal import JobExecution
internal import JobPlan
internal import JobsCore
internal import Locks
internal import Platform
internal import ProgramRuntime
internal import QueryExecution
internal import SimulationSwitch
internal import StreamingSQL
package import TestFiles

/// A job that has been read and checked.
package enum TestedJob: Sendable {
    case program(Program, SourceFile)
    case statements(SourceFile)

    /// The job has errors, which a test may expect.
    case invalid(String)
}

/// The run of one test, which sets the clock and the working directory of the process.
package struct TestRunner {
    private static let standardOutput = "stdout"

    private let test: JobTest
    private let connectors: TestConnectors
    private let progress: TestProgress
    private let observer: TestObserver
    private let timeout: Int64

    /// Runs a test whose lists have their rows, and whose files have absolute paths.
    package static func run(
        _ test: JobTest,
        of job: TestedJob,
        in directory: String,
        timeoutMilliseconds: Int64,
        into result: inout TestResult
    ) {
        let previous = FileManager.default.currentDirectoryPath
        let folder: TestFolder
        do { folder = try TestFolder() } catch {
            return result.problems.append(.init([error.description], at: test.range))
        }
        guard FileManager.default.changeCurrentDirectoryPath(directory) else {
            return result.problems.append(.init(["cannot enter the directory '\(directory)'"], at: test.range))
        }
        defer { _ = FileManager.default.changeCurrentDirectoryPath(previous) }
        TrialRun.isolate()
        FixedEnvironment.begin(at: test.startTime)
        TestRunner(test, folder, timeout: timeoutMilliseconds).run(job, into: &result)
    }

    private init(_ test: JobTest, _ folder: TestFolder, timeout: Int64) {
        let (inputs, records) = (TestInputs(test), TestRecords())
        var (now, isLeading) = (test.startTime, true)
        for step in test.steps {
            if case .clock(let time) = step.kind { now = time }
            isLeading = isLeading && step.input != nil
            guard let list = step.input else { continue }
            records.give(inputs.messages(of: list, now: now), to: list.name, isLeading: isLeading)
        }
        (self.test, self.timeout, self.connectors) = (test, timeout, TestConnectors(inputs, records, folder))
        self.progress = TestProgress(test, self.connectors)
        self.observer = TestObserver(CapturingSink(Self.standardOutput, form: .lines, records: records))
    }

    private func run(_ job: TestedJob, into result: inout TestResult) {
        var failure: String?
        switch job {
        case .program(let program, let source): failure = self.run(program, source)
        case .statements(let source): failure = self.run(statements: source)
        case .invalid(let text): failure = text
        }
        do { try self.readOutputFiles() } catch { failure = failure ?? error.message }
        let (shown, expected) = (failure.map(self.lines), self.test.failure)
        let words = { (text: String) in text.split(whereSeparator: \.isWhitespace).joined(separator: " ") }
        let isExpected = expected.flatMap { expected in
            shown.map { words(Self.message($0)).contains(words(expected.text)) }
        }
        result.problems = self.progress.finish(hasFailed: failure != nil && isExpected != true)
        if let shown, isExpected != true {
            let summary = expected == nil ? "the job has failed" : "the job has failed with another error"
            result.problems.append(.init([summary] + shown, at: expected?.range ?? self.test.range))
        } else if let expected, failure == nil {
            result.problems.append(.init(["the job has not failed"], at: expected.range))
        }
        result.notes = self.observer.notes(hasFailed: !result.problems.isEmpty).flatMap(self.lines)
    }

    private func lines(_ text: String) -> [String] {
        String(decoding: self.connectors.folder.hidden(in: Array(text.utf8)), as: UTF8.self).split(separator: "\n")
            .map(String.init)
    }

    /// Returns an error without the lines that quote the program, which would match the text of any `throw` in them.
    private static func message(_ lines: [String]) -> String {
        let isMark = { (index: Int) in index < lines.count && lines[index].allSatisfy(" \t^".contains) }
        return lines.indices.filter { !isMark($0) && !isMark($0 + 1) }.map { lines[$0] }.joined(separator: " ")
    }

    /// Runs `body`, and returns its error, or an error if it had to be cancelled.
    private func limited(cancel: @escaping @Sendable () -> Void, _ body: () -> String?) -> String? {
        let (done, timeout) = (Wakeup(), self.timeout)
        let isLate = Mutex(false)
        let watchdog: WorkThread
        do { watchdog = try WorkThread(name: "weir-test") } catch { return error.description }
        let start = ContinuousClock.Instant.current
        watchdog.post {
            done.wait(milliseconds: timeout)
            guard ContinuousClock.Instant.current - start >= .milliseconds(timeout) else { return }
            isLate.withLock { $0 = true }
            cancel()
        }
        let failure = body()
        done.signal()
        watchdog.drain()
        watchdog.close()
        return isLate.withLock { $0 }
            ? "it has not ended within \(timeout) ms; raise --timeout if it needs longer" : failure
    }

    private func run(_ program: Program, _ source: SourceFile) -> String? {
        guard !program.definesServices, !program.joinsCluster else {
            return
                "a test cannot run a program that serves requests or joins a cluster; test its functions in another file"
        }
        var options = RunOptions()
        (options.parameters, options.entropy) = (self.test.parameters, FixedEntropy())
        (options.settings.parallelism, options.streaming.script) = (1, self.progress)
        let local = LocalProgram(program, connectors: self.connectors, options: options, observer: self.observer)
        return self.limited(cancel: local.cancel) { local.run().ending(of: source).failure }
    }

    private var queryOptions: QueryOptions {
        var options = QueryOptions()
        (options.parameters, options.streams) = (self.test.parameters, QueryStreams())
        (options.settings.parallelism, options.streaming.script) = (1, self.progress)
        return options
    }

    private func run(statements source: SourceFile) -> String? {
        let tables = TestTables(
            connectors: self.connectors,
            expected: Set(self.test.steps.compactMap(\.expectation?.name))
        )
        var options = self.queryOptions
        options.substitute = { table throws(QueryError) in try tables.substitute(for: table) }
        return self.run(tables.extended(source), options, printingTo: self.observer.output)
    }

    private func run(_ source: SourceFile, _ options: QueryOptions, printingTo sink: CapturingSink) -> String? {
        let session = QuerySession(options: options, connectors: self.connectors, observer: self.observer)
        let cancellation = QueryCancellation()
        let output = ResultOutput(.json) { (try? sink.write(lines: $0)) != nil }
        return self.limited(cancel: { cancellation.cancel() }) {
            switch session.run(source, output: output, combinesWrites: true, cancellation: cancellation) {
            case .finished, .cancelled: nil
            case .readerGone: "a test cannot keep more than \(TestRecords.bytesLimit >> 20) MiB of output"
            case .failed(let failure): failure.text
            }
        }
    }

    /// Loads the files that the job has written for the sinks that the test expects.
    private func readOutputFiles() throws(ConnectorError) {
        let expected = Set(self.test.steps.compactMap(\.expectation?.name))
        for (name, output) in self.connectors.folder.outputs where !output.isCaptured && expected.contains(name) {
            let sink = CapturingSink(name, form: .lines, records: self.connectors.records)
            for (index, path) in self.connectors.folder.files(of: name).enumerated() {
                var failure: String?
                if [".parquet", ".avro"].contains(where: path.hasSuffix) {
                    let query = SourceFile(name: name, text: "SELECT * FROM \(path.asQuotedText)")
                    failure = self.run(query, self.queryOptions, printingTo: sink)
                } else if let bytes = try? WholeFile.read(path, byteLimit: TestRecords.bytesLimit) {
                    try sink.write(
                        lines: output.hasHeader && index > 0 ? Array(bytes.drop { $0 != 0x0A }.dropFirst()) : bytes
                    )
                } else {
                    failure =
                        "cannot read the output '\(path)'; it must be smaller than \(TestRecords.bytesLimit >> 20) MiB"
                }
                if let failure { throw ConnectorError(.user, retry: .never, failure) }
            }
        }
    }
}

private struct FixedEntropy: Entropy {
    func next() -> UInt64 { FixedEnvironment.nextSeed() }
}

/// An observer that keeps what a job prints and what it warns of.
private final class TestObserver: RunObserver {
    private static let noteLimit = 20

    let output: CapturingSink
    private let warnings = Mutex<[(text: String, isGrave: Bool)]>([])

    init(_ output: CapturingSink) { self.output = output }

    /// Returns the warnings, of which a test that has passed shows only those about wrong results.
    func notes(hasFailed: Bool) -> [String] {
        self.warnings.withLock { $0.filter { hasFailed || $0.isGrave }.map(\.text) }
    }

    private func note(_ text: String, isGrave: Bool = false) {
        self.warnings.withLock { if $0.count < Self.noteLimit { $0.append((text, isGrave)) } }
    }

    func jobStarted(_ name: String, snapshot: @escaping @Sendable () -> JobSnapshot) {}

    func jobEnded(_ summary: JobSummary) {
        let counts = [("late", summary.stream?.status.lateRecords ?? 0), ("rejected", summary.rejectedRecords)]
        for (kind, count) in counts where count > 0 { self.note("note: \(summary.name): \(kind) records: \(count)") }
        for example in summary.rejectedExamples.prefix(1) { self.note("note: \(example)") }
    }

    func printLine(_ line: [UInt8]) {
        do { try self.output.write(lines: line + [0x0A]) } catch {
            self.note("warning: \(error.message)", isGrave: true)
        }
    }

    func log(_ level: LogLevel, _ message: String) { self.note("\(level.rawValue): \(message)") }
    func warnOfWrongResults(_ message: String) { self.note("warning: \(message)", isGrave: true) }
}
