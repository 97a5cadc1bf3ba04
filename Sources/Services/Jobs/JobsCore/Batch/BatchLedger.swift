internal import Encodings
internal import SimulationSwitch

/// The batch jobs of a program that have started to commit or have finished, in any of its runs.
///
/// The ledger is a set of lines that only grows, so copies can be merged in any order. See
/// `docs/decisions/0166-a-program-records-its-finished-batch-jobs.md`.
package struct BatchLedger: Sendable {
    /// The version of a job.
    package struct Code: Hashable, Sendable {
        let program: UInt64
        package let job: UInt64

        package init(program: UInt64, job: UInt64) { (self.program, self.job) = (program, job) }

        /// An unchanged program has unchanged jobs, even if they capture a value such as the current time.
        func isSame(as other: Code) -> Bool { self.program == other.program || self.job == other.job }
    }

    /// The recorded facts about one job.
    package struct Entry: Hashable, Sendable {
        /// The name by which sinks recognise the job's commit.
        package let outputID: String

        /// The key of the job, or of each of its SQL statements.
        package var keys: Set<String> = []

        /// The sink tickets of all attempts to commit.
        package var tickets: Set<String> = []

        /// The local files that the job writes for later statements.
        package var intermediates: Set<String> = []

        /// The numbers of the job's first and last commit to each directory, which increase through all runs.
        package var commits: [String: ClosedRange<Int>] = [:]

        /// The keys of the jobs whose original input the job's commit changes.
        package var overwrittenReaders: Set<String> = []

        /// The numbers of input records, output records and output bytes, or nil if the job has not finished.
        package var counts: [Int64]?

        /// The counters of the finished job.
        package var counters: [String: Int64] = [:]

        /// The ``UpstreamInput/total`` when the job last finished.
        package var upstream: Int64?

        /// The hashes of the whole program and of what the job computes, or nil if they were not recorded.
        package var code: Code?

        package init(outputID: String) { self.outputID = outputID }

        package var isFinished: Bool { self.counts != nil }

        /// Returns whether the streams before the job have read input that its output does not reflect.
        package func isOutdated(by input: UpstreamInput) -> Bool {
            if RestoredFault.reportSkippedAfterInput.isActive { return input.isNew }
            return input.isNew || input.total ?? 0 > self.upstream ?? .max
        }

        /// The entry as fields that are separated by tabs, each of which starts with a letter for its kind.
        package var line: String {
            var fields = self.keys.map { "k" + $0 }
            fields += self.tickets.map { "t" + $0 }
            fields += self.intermediates.map { "i" + $0 }
            fields += self.commits.map { "w\($0.value.upperBound) \($0.key)" }
            fields += self.overwrittenReaders.map { "o" + $0 }
            if let counts { fields.append("f" + counts.map { String($0) }.joined(separator: " ")) }
            fields += self.counters.map { name, value in
                var field: [UInt8] = Array("c\(value) ".utf8)
                PercentEncoding.encode(name.utf8) { field.append($0) }
                return String(decoding: field, as: UTF8.self)
            }
            if let code { fields.append("h\(String(code.program, radix: 36)) \(String(code.job, radix: 36))") }
            if let upstream { fields.append("u\(upstream)") }
            fields.removeAll { field in field.utf8.contains { $0 < 0x20 } }
            return ([BatchLedger.prefix + self.outputID] + fields.sorted()).joined(separator: "\t")
        }
    }

    /// The size at which no further jobs are recorded, which is half of what the job catalog stores for outputs.
    package static let bytesLimit = JobSubmission.parameterBytesLimit / 2

    /// The higher limit for a program that has no streams and calls jobs with parameters.
    package static let roundsBytesLimit: Int = 4 * JobSubmission.parameterBytesLimit
    private static let prefix = "(batch)"

    package private(set) var lines: [String] = []
    private var entries: [Entry] = []

    /// The number of the last commit to each directory.
    private var commits: [String: Int] = [:]
    package private(set) var lastCommit: Int = 0

    /// The keys of the jobs that cannot be repeated, because the program has changed their original input.
    package private(set) var overwrittenReaders: Set<String> = []

    package init() {}

    package static func isLine(_ text: String) -> Bool { text.hasPrefix(self.prefix) }

    package var tickets: Set<String> { Set(self.entries.flatMap(\.tickets)) }

    package var byteCount: Int { self.lines.reduce(0) { $0 + $1.utf8.count + 1 } }

    /// Returns whether another job has started to commit to a directory after the entry's job last did.
    package func isReplaced(_ entry: Entry) -> Bool {
        entry.commits.contains { self.commits[$0.key, default: 0] > $0.value.upperBound }
    }

    /// Merges a line, and ignores any other text.
    package mutating func add(_ line: String) {
        guard Self.isLine(line), !self.lines.contains(line) else { return }
        let fields = line.split(separator: "\t")
        // A job that follows a stream can run any number of times, so only its highest count is kept.
        if fields.count == 2, fields[1].first == "u", let count = Int64(fields[1].dropFirst()) {
            let known = self.entries.first { Self.prefix + $0.outputID == fields[0] }?.upstream
            guard count > known ?? -1 else { return }
            self.lines.removeAll { $0.hasPrefix(fields[0] + "\tu") }
        }
        self.lines.append(line)
        let id = String(fields[0].dropFirst(Self.prefix.count))
        let index = self.entries.firstIndex { $0.outputID == id } ?? self.entries.count
        if index == self.entries.count { self.entries.append(Entry(outputID: id)) }
        // A job that ran again has the counters of its last run.
        if fields.contains(where: { $0.first == "f" }) { self.entries[index].counters = [:] }
        for field in fields.dropFirst() {
            let value = String(field.dropFirst())
            let words: [Substring] = value.split(separator: " ")
            switch field.first {
            case "k": self.entries[index].keys.insert(value)
            case "t": self.entries[index].tickets.insert(value)
            case "i": self.entries[index].intermediates.insert(value)
            case "f": self.entries[index].counts = words.compactMap { Int64($0) }
            case "o": self.overwrittenReaders.insert(value)
            case "u": self.entries[index].upstream = Int64(value)
            case "h":
                let hashes: [UInt64] = words.compactMap { UInt64($0, radix: 36) }
                if hashes.count == 2 { self.entries[index].code = Code(program: hashes[0], job: hashes[1]) }
            case "c":
                guard words.count == 2, let name = PercentEncoding.decoded(words[1].utf8, plusIsSpace: false) else {
                    break
                }
                self.entries[index].counters[String(decoding: name, as: UTF8.self)] = Int64(words[0])
            case "w":
                guard words.count == 2, let number = UInt32(words[0]) else { break }
                self.note(commit: Int(number), to: String(words[1]), by: index)
            default: break
            }
        }
    }

    private mutating func note(commit number: Int, to directory: String, by index: Int) {
        let known: ClosedRange<Int> = self.entries[index].commits[directory] ?? number...number
        self.entries[index].commits[directory] = min(known.lowerBound, number)...max(known.upperBound, number)
        self.commits[directory] = max(self.commits[directory, default: 0], number)
        self.lastCommit = max(self.lastCommit, number)
    }

    package subscript(key: String) -> Entry? {
        let found = self.entries.filter { $0.keys.contains(key) }
        return found.first(where: \.isFinished) ?? found.first
    }

    /// Returns the key of a job's current version, and whether another version has started to commit.
    package func version(of key: String, with code: Code) -> (key: String, hasChanged: Bool) {
        let name: (Int) -> String = { $0 == 0 ? key : "\(key)v\($0)" }
        guard self[key] != nil else { return (key, false) }
        var last: Int = 0
        while self[name(last + 1)] != nil { last += 1 }
        let isSame: Bool = self[name(last)]?.code?.isSame(as: code) ?? true
        return (name(isSame ? last : last + 1), !isSame)
    }

    /// Returns the output ID of a job, which is that of its earlier commit and never that of another job.
    package func outputID(of key: String, proposing proposed: String) -> String {
        self[key]?.outputID ?? (self.entries.contains { $0.outputID == proposed } ? "\(proposed)-\(key)" : proposed)
    }

    /// Returns the lines that a job lacks from the jobs that it continues, and from their failed replacements.
    package static func inherited(by job: JobCatalog.Job, among jobs: [JobCatalog.Job]) -> [String] {
        var ancestors: Set<UInt64> = [job.program.predecessor]
        for other in jobs.reversed() where ancestors.contains(other.id) { ancestors.insert(other.program.predecessor) }
        ancestors.remove(0)
        let related = jobs.filter { ancestors.contains($0.id) || ancestors.contains($0.program.predecessor) }
        return Set(related.flatMap(\.outputs)).subtracting(job.outputs).filter(self.isLine).sorted()
    }
}

/// The input of the streams that have ended before a batch job.
package struct UpstreamInput: Sendable {
    /// Whether a stream has read or written any record in this run.
    package var isNew = false

    /// The sum of the streams' counts of records in all their runs, or nil if there is no such stream.
    package var total: Int64?

    package init() {}

    package mutating func add(_ status: StreamStatus?) {
        guard let status else { return }
        self.isNew = self.isNew || (status.inputRecords ?? 0) > 0 || (status.outputRecords ?? 0) > 0
        self.total = status.graph.reduce(self.total ?? 0) { $0 &+ $1.counts.received &+ $1.counts.emitted }
    }
}
