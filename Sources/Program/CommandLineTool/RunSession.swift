import ConnectorCatalog
import ConnectorKit
import FluentSyntax
import JobExecution
import JobPlan
import Locks
import Platform
import ProgramRuntime
import QueryExecution
import WireFormat

/// A single run of a program, from reading its file to returning the exit status.
struct RunSession {
    let console: Console
    let style: RunStyle

    /// The choice of the state directory, or nil if the options are final.
    var state: StateChoice?
    private let makeProgram: MakeProgram
    private let watchesSignals: Bool

    /// Whether stream metrics are printed as JSON while the streams run.
    private let watchesStreams: Bool
    private let memory = PeakMemoryWatch()
    private let start = ContinuousClock.Instant.current

    /// A function that turns a checked program into a runnable program.
    typealias MakeProgram = (CheckedFile, RunOptions, any RunObserver) -> RunnableProgram

    /// Creates a session.
    ///
    /// Only one session in a process can handle signals, so all other sessions must set `watchesSignals` to false.
    init(
        console: Console,
        style: RunStyle,
        watchesSignals: Bool = true,
        watchesStreams: Bool = false,
        makeProgram: @escaping MakeProgram = RunnableProgram.local
    ) {
        self.console = console
        self.style = style
        self.watchesSignals = watchesSignals
        self.watchesStreams = watchesStreams
        self.makeProgram = makeProgram
    }

    /// Loads and runs a program.
    ///
    /// - Parameters:
    ///   - program: A function that reads and checks the program.
    ///   - options: The run options.
    ///   - streamOptions: The names of the stream-only options that were given on the command line.
    ///   - start: A function that starts any services that the run needs and records their addresses in the options. It
    ///     is called after the program has been checked. The objects that it returns are kept alive until the run ends.
    /// - Returns: The exit status.
    func run(
        program: () throws(CheckedFile.Problem) -> CheckedFile,
        options: RunOptions,
        streamOptions: [String] = [],
        start: (inout RunOptions) throws(ConnectorError) -> [AnyObject] = { _ in [] }
    ) -> CommandStatus {
        do {
            let file = try program()
            let problems = file.program.parameters.problems(
                with: options.parameters.keys,
                in: [file.source.name],
                self.console
            )
            guard problems.isEmpty else { return self.refuse(problems) }
            let usesState = file.program.keepsData || file.program.definesRaftNode
            let unheeded =
                usesState ? streamOptions.filter { !Self.dataOptions.contains($0) } : streamOptions
            guard unheeded.isEmpty || file.program.definesStream else {
                return self.refuse([Self.refusal(of: unheeded, in: file.source.name)])
            }
            if self.style.showsWarnings, !file.warnings.diagnostics.isEmpty { self.console.note(file.warnings.text) }
            if self.style.showsWarnings, file.program.forms.isEmpty {
                self.console.note("warning: there is nothing to run: \(file.source.name) contains no forms")
            }
            return self.run(file, options: options, start: start)
        } catch {
            error.show(self.console)
            return self.finish(.refused, jobs: [], failure: error.failure, diagnostics: error.diagnostics)
        }
    }

    private func run(
        _ file: CheckedFile,
        options: RunOptions,
        start: (inout RunOptions) throws(ConnectorError) -> [AnyObject]
    ) -> CommandStatus {
        var options = options
        do {
            try self.state?.apply(to: &options, for: file.program)
            if self.style.showsWarnings, file.program.hasStoredValues, options.data == nil,
                options.streaming.stateDirectory == nil, !file.program.joinsCluster, self.state?.isDeclined != true
            {
                self.console.note(
                    "note: actors and the transactional store are lost when this process exits; use --state DIR to "
                        + "keep them"
                )
            }
            let started = try start(&options)
            defer { withExtendedLifetime(started) {} }
            return self.run(file.source, warnings: file.warnings.json, options: options) { [options] observer in
                self.makeProgram(file, options, observer)
            }
        } catch {
            self.console.note("error: \(error.message)")
            let state: RunReport.State = error.domain == .user ? .refused : .failed
            return self.finish(state, jobs: [], failure: error.message, diagnostics: file.warnings.json)
        }
    }

    /// The options of streams that also apply to stored data and actors.
    private static let dataOptions: [String] = ["--state", "--allow-duplicates", "--allow-drop"]

    /// Reads and runs a file of SQL statements.
    ///
    /// `streamOptions` lists the stream-only options that were given, which are rejected if the file has no streaming
    /// query.
    func run(
        queries path: String,
        mode: QueryMode? = nil,
        options: RunOptions,
        streamOptions: [String],
        start: (inout RunOptions) throws(ConnectorError) -> [AnyObject] = { _ in [] }
    ) -> CommandStatus {
        let source: SourceFile
        do { source = try ProgramFile.read(path) } catch { return self.refuse([error.message]) }
        let problems = QueryFile.problems(with: options.parameters.keys, in: [source], self.console)
        guard problems.isEmpty else { return self.refuse(problems) }
        var options = options
        let started: [AnyObject]
        do {
            started = try start(&options)
            try self.state?.apply(to: &options, for: source, mode: mode)
        } catch {
            return self.refuse([error.message])
        }
        defer { withExtendedLifetime(started) {} }
        let queryOptions = QueryOptions(options, mode: mode)
        if !streamOptions.isEmpty {
            let found = QueryFile.session(queryOptions, console: self.console).check(source)
            // Ignore errors in the statements here, because they are reported when the statements run.
            if found.streams.isEmpty, found.failure == nil, found.warning == nil {
                let reason =
                    "only streams support it, and \(source.name) has none; use --mode stream to read files as streams"
                return self.refuse(streamOptions.map { "cannot use \($0): \(reason)" })
            }
        }
        return self.run(QueryText(source).displayed, warnings: [], options: options) { observer in
            let program = QueryProgram(
                source,
                options: queryOptions,
                connectors: QueryFile.connectors(options.parameters),
                observer: observer
            )
            return RunnableProgram(run: program.run, cancel: program.cancel)
        }
    }

    private func run(
        _ source: SourceFile,
        warnings: [JSONValue],
        options: RunOptions,
        make: (any RunObserver) -> RunnableProgram
    ) -> CommandStatus {
        let reporter = RunReporter(console: self.console, style: self.style, memory: self.memory)
        let program = make(reporter)
        let stop = StopRequest(
            console: self.console,
            note: { reporter.stopNote(options.streaming) },
            cancel: program.cancel
        )
        // Without the handler, Ctrl-C simply terminates the process, and the next run removes any partial output.
        let watch = self.watchesSignals ? try? TerminationWatch { stop.receive($0) } : nil
        let ticker = RunTicker(
            console: self.console,
            style: self.style,
            reporter: reporter,
            memory: self.memory,
            watches: self.watchesStreams
        )
        let outcome = ticker.during(onOutputFailure: program.cancel, body: program.run)
        withExtendedLifetime(watch) {}
        switch outcome {
        case .finished:
            return self.finish(.finished, jobs: reporter.summaries, failure: nil, diagnostics: warnings)
        case .failed where reporter.summaries.contains(where: \.isReaderGone):
            return .brokenPipe
        case .failed(let message):
            if !reporter.hasShown(message) { self.console.note("error: \(message)") }
            return self.finish(.failed, jobs: reporter.summaries, failure: message, diagnostics: warnings)
        case .refused(let diagnostics):
            let report = DiagnosticReport(source: source, diagnostics: diagnostics)
            self.console.note(report.text)
            return self.finish(.refused, jobs: reporter.summaries, failure: nil, diagnostics: warnings + report.json)
        case .cancelled:
            let status = self.finish(.cancelled, jobs: reporter.summaries, failure: nil, diagnostics: warnings)
            return stop.signal.map { .stopped(code: $0.exitCode) } ?? status
        }
    }

    private static func refusal(of options: [String], in name: String) -> String {
        let pronoun = options.count == 1 ? "it" : "them"
        return "cannot use \(options.joined(separator: ", ")): only streams support \(pronoun), and \(name) defines no "
            + "stream; remove \(pronoun), or use define-streaming-job or define-stream-processor"
    }

    private func refuse(_ problems: [String]) -> CommandStatus {
        for problem in problems { self.console.note("error: \(problem)") }
        return self.finish(.refused, jobs: [], failure: problems.joined(separator: "\n"), diagnostics: [])
    }

    /// Prints the JSON summary if it was requested, and returns the exit status.
    private func finish(
        _ state: RunReport.State,
        jobs: [JobSummary],
        failure: String?,
        diagnostics: [JSONValue]
    ) -> CommandStatus {
        if self.style.isJSON {
            let anonymousBytesPeak = self.memory.sample()
            let usage = ProcessUsage.current()
            let report = RunReport(
                state: state,
                jobs: jobs,
                failure: failure,
                diagnostics: diagnostics,
                elapsed: ContinuousClock.Instant.current - self.start,
                usage: RunUsage(
                    processorTime: usage.processorTime,
                    residentBytesPeak: usage.residentBytesPeak,
                    anonymousBytesPeak: anonymousBytesPeak
                )
            )
            self.console.write(report.json.text)
        }
        switch state {
        case .finished: return .done
        case .failed, .cancelled: return .failed
        case .refused: return .refused
        }
    }
}

/// A program that is ready to run, and can be run only once.
struct RunnableProgram {
    /// A function that runs the program and blocks until it has ended.
    let run: () -> RunOutcome

    /// A function that cancels the program.
    ///
    /// It may be called from any thread.
    let cancel: @Sendable () -> Void

    /// Returns a program whose jobs run in this process.
    static func local(_ file: CheckedFile, options: RunOptions, observer: any RunObserver) -> RunnableProgram {
        final class Report: Sendable { let problem = Mutex<String?>(nil) }
        let report = Report()
        var options = options
        options.reportDeadLetters = { text in report.problem.withLock { $0 = text } }
        let program = LocalProgram(
            file.program,
            connectors: ConnectorCatalog(defaults: ConnectorDefaults.values(options.parameters)),
            options: options,
            observer: observer
        )
        let run = { () -> RunOutcome in
            let outcome = program.run()
            guard case .finished = outcome, let problem = report.problem.withLock({ $0 }) else { return outcome }
            return .failed(problem)
        }
        return RunnableProgram(run: run, cancel: program.cancel)
    }
}

extension CheckedFile.Problem {
    fileprivate var failure: String? {
        switch self {
        case .unreadable(let error): error.message
        case .wrong: nil
        }
    }

    fileprivate var diagnostics: [JSONValue] {
        switch self {
        case .unreadable: []
        case .wrong(let report): report.json
        }
    }
}
