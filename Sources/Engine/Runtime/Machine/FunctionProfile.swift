package import FluentSyntax
internal import Synchronization

/// The position of one machine, which the machine writes and a ``FunctionProfile`` reads from another thread.
@safe
final class MachineCursor: Sendable {
    let program: CompiledProgram

    /// The source of the program if it is a SQL function, whose text is not that of the job.
    private let body: SourceFile?

    // SAFETY: the pointee is atomic, and lives as long as this object.
    /// The address after the running instruction, or 0 between calls.
    nonisolated(unsafe) let position: UnsafeMutablePointer<Atomic<UInt>>
    let isInUse = Atomic<Bool>(true)

    /// The size of the allocation, which keeps the positions of different threads in different cache lines.
    private static let lineBytes: Int = 64

    init(_ program: CompiledProgram, body: SourceFile? = nil) {
        (self.program, self.body) = (program, body)
        let memory = UnsafeMutableRawPointer.allocate(byteCount: Self.lineBytes, alignment: Self.lineBytes)
        unsafe self.position = memory.bindMemory(to: Atomic<UInt>.self, capacity: 1)
        unsafe self.position.initialize(to: Atomic<UInt>(0))
    }

    deinit { unsafe self.position.deallocate() }

    /// The origin of the running instruction, or nil if none is running or it was generated.
    fileprivate var site: FunctionProfile.Site? {
        let address: UInt = unsafe self.position.pointee.load(ordering: .relaxed)
        guard let next = unsafe UnsafePointer<Instruction>(bitPattern: address) else { return nil }
        let range: SourceRange = unsafe SourceMap(of: self.program).range(before: next)
        guard range.start >= 0, range.end > range.start else { return nil }
        return self.body.map { .body(of: $0.name, line: $0.location(of: range.start).line) } ?? .offset(range.start)
    }
}

/// A sampling profiler of one job's functions.
///
/// Isolation: any thread.
package final class FunctionProfile: Sendable {
    package enum Site: Hashable, Sendable {
        /// An offset in the source of the job.
        case offset(Int)

        /// A line in the body of a SQL function.
        case body(of: String, line: Int)

        /// A Python function, whose lines are unknown.
        case python(String)
    }

    /// The time spent at each site, as a percentage of one thread.
    package typealias Loads = [Site: Int]

    /// The profile of the SQL functions in this process, which belong to a session and do not know their job.
    package static let sql = FunctionProfile()

    private struct Samples {
        /// The weights of the samples by site, and of all rounds of sampling.
        var weights: [Site: Double] = [:]
        var rounds: Double = 0

        /// The latest loads of the other processes, by their places.
        var remote: [Int: Loads] = [:]
        var lines: [Int: Line] = [:]
        var program: (source: SourceFile, forms: [SyntaxNode])?
    }

    private struct Line: Hashable {
        let function: String
        let position: String
    }

    /// The number of machines that are observed; further ones are not.
    private static let cursorLimit: Int = 4_096

    /// The number of sites that one process reports.
    package static let siteLimit: Int = 256

    /// The factor by which each round reduces the weight of the earlier ones, so that about the last 100 count.
    private static let decay: Double = 0.99
    private static let roundMinimum: Double = 20

    /// The load of all functions together below which they are not what limits a job.
    private static let loadMinimum: Int = 30

    private let cursors = Mutex<[MachineCursor]>([])  // tidy:allow a machine locks it once, and never waits
    private let samples = Mutex(Samples())  // tidy:allow no subtask locks it

    /// The number of threads that are waiting for each Python function.
    private let calls = Mutex<[String: Int]>([:])  // tidy:allow it is locked twice for each batch

    package init() {}

    /// Attributes the time of `body` to a Python function.
    package func timing<Result, Failure: Error>(
        python name: String,
        _ body: () throws(Failure) -> Result
    ) throws(Failure) -> Result {
        self.calls.withLock { $0[name, default: 0] += 1 }
        defer { self.calls.withLock { $0[name] = $0[name].flatMap { $0 > 1 ? $0 - 1 : nil } } }
        return try body()
    }

    /// Returns a cursor for a new machine, or nil if the machine cannot be observed.
    func makeCursor(_ program: CompiledProgram, body: SourceFile? = nil) -> MachineCursor? {
        let cursor: MachineCursor?? = self.cursors.withLockIfAvailable { cursors in
            if let free = cursors.first(where: { $0.program === program && !$0.isInUse.load(ordering: .acquiring) }) {
                free.isInUse.store(true, ordering: .relaxed)
                return free
            }
            cursors.removeAll { !$0.isInUse.load(ordering: .acquiring) }
            guard cursors.count < Self.cursorLimit else { return nil }
            cursors.append(MachineCursor(program, body: body))
            return cursors.last
        }
        return cursor ?? nil
    }

    /// Records what each machine is running, and should be called ten times a second.
    package func sample() {
        let sites: [Site] =
            self.cursors.withLock { $0 }.compactMap(\.site)
            + self.calls.withLock { $0 }.flatMap { repeatElement(Site.python($0.key), count: $0.value) }
        self.samples.withLock { samples in
            samples.rounds = samples.rounds * Self.decay + 1
            samples.weights = samples.weights.mapValues { $0 * Self.decay }.filter { $0.value > 0.01 }
            for site in sites { samples.weights[site, default: 0] += 1 }
        }
    }

    /// The recent loads in this process.
    package var loads: Loads {
        self.samples.withLock { samples in
            guard samples.rounds >= Self.roundMinimum else { return [:] }
            let loads = samples.weights.map { ($0.key, Int((100 * $0.value / samples.rounds).rounded())) }
            return Loads(loads.filter { $0.1 > 0 }.sorted { $0.1 > $1.1 }.prefix(Self.siteLimit)) { $1 }
        }
    }

    package func accept(_ loads: Loads, of place: Int) { self.samples.withLock { $0.remote[place] = loads } }

    /// Gives the time of each Python function, and names the line of FluentAI that takes the most, unless it is little.
    package func finding(in source: () -> SourceFile) -> String? {
        let own: Loads = self.loads
        var all: Loads = self.samples.withLock { $0.remote.values.reduce(own) { $0.merging($1, uniquingKeysWith: +) } }
        var texts: [String] = []
        for case (.python(let name), let load) in all.sorted(by: { ($1.value, $0.key.text) < ($0.value, $1.key.text) })
        {
            texts.append("the Python function \(name) takes \(load) % of one thread's time")
            all[.python(name)] = nil
        }
        texts += [self.slowestLine(among: all, in: source)].compactMap(\.self)
        return texts.isEmpty ? nil : texts.joined(separator: "; ")
    }

    private func slowestLine(among all: Loads, in source: () -> SourceFile) -> String? {
        let lines: [Line: Int] = self.samples.withLock { samples in
            guard all.values.reduce(0, +) >= Self.loadMinimum else { return [:] }
            return all.reduce(into: [:]) { lines, load in
                if let line = Self.line(of: load.key, &samples, source) { lines[line, default: 0] += load.value }
            }
        }
        guard let (line, load) = lines.max(by: { ($0.value, $1.key.position) < ($1.value, $0.key.position) }) else {
            return nil
        }
        let percent: Int = 100 * load / max(lines.values.reduce(0, +), 1)
        return "\(line.function) takes the most time: \(line.position) accounts for \(percent) % of the time in the "
            + "program's functions"
    }

    private static func line(of site: Site, _ samples: inout Samples, _ source: () -> SourceFile) -> Line? {
        switch site {
        case .python: return nil
        case .body(let name, let line):
            return Line(function: "the function \(name)", position: "line \(line) of its body")
        case .offset(let offset):
            if samples.program == nil, case let file = source() { samples.program = (file, Reader.read(file).forms) }
            guard let (file, forms) = samples.program, offset < file.bytes.count else { return nil }
            let line: Line = samples.lines[offset] ?? Self.line(at: offset, of: file, forms)
            samples.lines[offset] = line
            return line
        }
    }

    /// Finds the innermost definition around an offset, which the machine's frames omit if it was inlined.
    private static func line(at offset: Int, of source: SourceFile, _ forms: [SyntaxNode]) -> Line {
        var (nodes, function): ([SyntaxNode], String) = (forms, "a lambda")
        while let node = nodes.first(where: { $0.range.start <= offset && offset < $0.range.end }) {
            switch node.kind {
            case .list(let children), .vector(let children), .map(let children): nodes = children
            default: nodes = []
            }
            guard nodes.count > 2, case .symbol(let head) = nodes[0].kind else { continue }
            if head == "define", case .list(let signature) = nodes[1].kind,
                case .symbol(let name)? = signature.first?.kind
            {
                function = "the function \(name)"
            } else if head.hasPrefix("define"), case .symbol(let name) = nodes[1].kind {
                function = head == "define" ? "the function \(name)" : "a lambda in \(name)"
            }
        }
        return Line(function: function, position: "\(source.fileName(at: offset)):\(source.location(of: offset).line)")
    }
}

extension FunctionProfile.Site {
    /// The form in which a worker reports the site.
    package var text: String {
        switch self {
        case .offset(let offset): String(offset)
        case .body(let name, let line): "\(line) \(name)"
        case .python(let name): "0 \(name)"
        }
    }

    package init?(text: String) {
        let parts: [Substring] = text.split(separator: " ", maxSplits: 1)
        guard let number = parts.first.flatMap({ UInt32($0) }) else { return nil }
        self =
            parts.count == 1
            ? .offset(Int(number))
            : number == 0 ? .python(String(parts[1])) : .body(of: String(parts[1]), line: Int(number))
    }
}

extension DataWarnings? {
    /// The profile of a job's functions; only a SQL job has no collector of warnings.
    package var profile: FunctionProfile { self?.profile ?? .sql }
}
