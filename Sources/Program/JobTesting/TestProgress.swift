internal import FluentSyntax
internal import Locks
internal import SimulationSwitch
internal import TestFiles
internal import WorkerService

/// The progress of one test through its steps, which a stream requests one at a time.
///
/// Isolation: any thread.
final class TestProgress: StreamScript {
    private struct State {
        var next = 0
        var messages: ArraySlice<TestMessage> = []
        /// The steps of the stream that are planned, each with the time of the wall clock.
        var pending: ArraySlice<(step: ScriptStep, now: Int64)> = []
        var now: Int64
        var lastTick: Int64 = 0
        var stream: String?

        /// Whether the stream was stopped without ending its input, after which its output is not compared.
        var isCut = false
        var problems: [TestResult.Problem] = []

        mutating func add(_ step: ScriptStep) { self.pending.append((step, self.now)) }

        /// Adds a tick; queries publish their updates only if it is later than the previous one.
        mutating func addTick(publishing: Bool = true) {
            self.lastTick = max(self.now, self.lastTick + (publishing ? 1 : 0))
            self.add(.tick(self.lastTick))
        }
    }

    /// The clock advances in steps of a second, but in no more than this number of them.
    private static let tickLimit: Int64 = 100

    private let test: JobTest
    private let connectors: TestConnectors
    private let state: Mutex<State>

    init(_ test: JobTest, _ connectors: TestConnectors) {
        (self.test, self.connectors) = (test, connectors)
        self.state = Mutex(State(now: test.startTime))
    }

    private var records: TestRecords { self.connectors.records }

    func nextStep(of stream: String, unboundedCount: Int) -> ScriptStep {
        self.state.withLock { state in
            if state.stream == nil, self.records.streamReaderCount >= unboundedCount {
                state.stream = stream
                state.addTick()
            }
            guard state.stream == stream else {
                let reason =
                    state.stream == nil
                    ? "it reads a queue or the changes of a map"
                    : "the program has another stream with an unbounded source"
                state.problems.append(
                    .init(["a test cannot run the stream \(stream), because \(reason)"], at: self.test.range)
                )
                return .stop(fires: false)
            }
            while state.pending.isEmpty { self.plan(&state) }
            let (step, now) = state.pending.removeFirst()
            FixedEnvironment.setClock(to: now)
            return step
        }
    }

    /// Plans what the stream must do for the next record or step, which may be nothing.
    private func plan(_ state: inout State) {
        if let message = state.messages.popFirst(), let name = self.test.steps[state.next - 1].input?.name {
            self.records.release(message, to: name)
            state.add(.read)
            state.addTick(publishing: false)
            if state.messages.isEmpty { state.addTick() }
            return
        }
        guard state.next < self.test.steps.count else {
            self.checkSurplus(&state)
            state.isCut = true
            return state.add(.stop(fires: false))
        }
        let step = self.test.steps[state.next]
        state.next += 1
        switch step.kind {
        case .input(let list) where self.records.isStreamed(list.name):
            state.messages = self.connectors.inputs.messages(of: list, now: state.now)[...]
        case .input: break
        case .expect(let list): self.check(list, at: step.range, isOpen: true, &state)
        case .watermark(let time):
            state.add(.watermark(time))
            // The second tick publishes the effects of the watermark, which follows the first.
            for _ in 0..<2 { state.addTick() }
        case .clock(let time):
            let span = time - state.now
            let count = min(max(span / 1_000, 1), Self.tickLimit)
            for index in 1...count {
                state.now = time - span * (count - index) / count
                // A source confirms its silence with the poll between two ticks.
                for _ in 0..<2 { state.addTick() }
            }
            state.addTick()
        case .endInput: state.add(.stop(fires: true))
        }
    }

    private func check(_ list: RecordList, at range: SourceRange, isOpen: Bool, _ state: inout State) {
        let rows = self.records.takeRows(of: list.name, asMessages: list.hasMessages).map(self.connectors.folder.hidden)
        var problem = TestResult.Problem(list.difference(from: rows), at: range)
        guard !problem.lines.isEmpty else { return }
        if isOpen, rows.count < list.rows.count {
            problem.lines.append(
                "if a window is still open, close it first with 'advance watermark to TIME' or 'end input'"
            )
        }
        problem.correction = (list, rows)
        state.problems.append(problem)
    }

    /// Reports the records that a sink has received after the test's last expectation for it.
    private func checkSurplus(_ state: inout State) {
        for step in self.test.steps.reversed() {
            guard let list = step.expectation else { continue }
            let (gained, lost) = self.records.takeSurplus(of: list.name, asMessages: list.hasMessages)
            guard !gained.isEmpty || !lost.isEmpty else { continue }
            let message =
                "\(list.name) receives more records after its last expectation; add 'expect \(list.name)' for them"
            state.problems.append(.init([message] + list.lines("-", lost) + list.lines("+", gained), at: step.range))
        }
    }

    /// Checks the remaining steps after the job has ended, and returns all problems.
    ///
    /// The expectations of a job that has failed unexpectedly are not checked any further.
    func finish(hasFailed: Bool) -> [TestResult.Problem] {
        self.state.withLock { state in
            guard !hasFailed else { return state.problems }
            // A job that fails before its stream starts may not have named its sources and sinks.
            let hasNames: Bool = self.test.failure == nil || state.stream != nil
            if hasNames, case let unknown = self.unknownNames(), !unknown.isEmpty { return unknown }
            guard !state.isCut else { return state.problems }
            for step in self.test.steps.dropFirst(state.next) {
                switch step.kind {
                case .expect(let list): self.check(list, at: step.range, isOpen: false, &state)
                case .watermark, .clock:
                    guard state.stream == nil, self.test.failure == nil else { continue }
                    let message = "this step has no effect, because the job has no stream with an unbounded source"
                    state.problems.append(.init([message], at: step.range))
                case .input, .endInput: break
                }
            }
            self.checkSurplus(&state)
            return state.problems
        }
    }

    private func unknownNames() -> [TestResult.Problem] {
        let (sources, sinks) = (self.records.sourceNames, self.records.sinkNames)
        return self.test.steps.compactMap { step in
            let (kind, known) = step.input == nil ? ("sink", sinks) : ("source", sources)
            guard let name = (step.input ?? step.expectation)?.name, !known.contains(name) else { return nil }
            let listed = known.isEmpty ? "it has none" : "its \(kind)s are: " + known.joined(separator: ", ")
            return TestResult.Problem(["the job has no \(kind) named \(name); \(listed)"], at: step.range)
        }
    }
}
