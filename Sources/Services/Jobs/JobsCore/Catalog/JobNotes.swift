package import ClusterCore
package import CoreTypes

/// Internal annotations that Weir stores with a job, in addition to the submitter's parameters.
///
/// In the log, each annotation is encoded as an additional parameter. Older nodes can read such an entry and preserve
/// unknown parameters, whereas they would reject any other encoding
/// (`docs/decisions/0067-job-metadata-is-stored-as-reserved-parameters.md`). No other code depends on these names and
/// values.
struct JobNotes: Hashable, Sendable {
    enum Name: String, CaseIterable {
        case calls = "weir.calls"
        case editedJournals = "weir.edited-journals"
        case fromStart = "weir.from-start"
        case journal = "weir.journal"
        case keepState = "weir.keep-state"
        case labels = "weir.node-labels"
        case manager = "weir.manager"
        case outputs = "weir.outputs"
        case outputs2 = "weir.outputs.2"
        case outputs3 = "weir.outputs.3"
        case outputs4 = "weir.outputs.4"
        case outputs5 = "weir.outputs.5"
        case outputs6 = "weir.outputs.6"
        case payload = "weir.payload"
        case replaces = "weir.replaces"
        case restart = "weir.restart"
        case restarts = "weir.restarts"
        case routes = "weir.routes"
        case showsValues = "weir.shows-values"
        case sites = "weir.sites"
        case submittedAt = "weir.submitted-at"
        case trace = "weir.traceparent"
        case workers = "weir.workers"

        /// The annotations that hold a job's outputs, each of which is used when the previous one is full.
        static let outputPages: [Name] = [.outputs, .outputs2, .outputs3, .outputs4, .outputs5, .outputs6]
    }

    private var texts: [Name: String] = [:]

    subscript(name: Name) -> String? {
        get { self.texts[name] }
        set { self.texts[name] = newValue }
    }

    var count: Int { self.texts.count }

    /// The annotations as they are stored in the log, sorted by name.
    var parameters: [(name: String, value: String)] {
        Name.allCases.compactMap { name in self.texts[name].map { (name.rawValue, $0) } }
    }
}

extension JobSubmission {
    /// Returns the alphabetically first of the given names that is reserved for Weir's annotations, or nil if none is
    /// reserved.
    package static func reservedName(in names: some Sequence<String>) -> String? {
        names.filter { JobNotes.Name(rawValue: $0) != nil }.min()
    }

    /// The parameter in which clients of older versions pass the trace context of their request.
    package static let tracingParameter = JobNotes.Name.trace.rawValue

    /// The parameters that are passed to the job's runs.
    ///
    /// They include the annotations, because the full set is the lookup key for data stored by an earlier run.
    package var runParameters: [String: String] {
        Dictionary(self.loggedParameters.map { ($0.name, $0.value) }) { $1 }
    }

    /// The parameters and annotations as they are stored in the log.
    var loggedParameters: [(name: String, value: String)] {
        (self.parameters + self.notes.parameters).sorted { $0.name < $1.name }
    }

    /// Sets an optional annotation, unless the parameter limit has been reached.
    fileprivate mutating func note(_ value: String?, as name: JobNotes.Name) {
        self.notes[name] = nil
        guard self.parameters.count + self.notes.count < Self.parametersLimit else { return }
        self.notes[name] = value
    }

    /// The parent trace span for the job's runs.
    package var trace: TraceContext? {
        get { self.notes[.trace].flatMap { TraceContext(traceparent: $0) } }
        set { self.note(newValue?.traceparent, as: .trace) }
    }

    /// The labels that a node must have to run the job's workers.
    package var labels: NodeLabels {
        get { self.notes[.labels].flatMap { NodeLabels(text: $0) } ?? NodeLabels() }
        set { self.notes[.labels] = newValue.isEmpty ? nil : newValue.description }
    }

    /// Returns the ``labels`` of the job that has the given ``runParameters``.
    package static func labels(in parameters: [String: String]) -> NodeLabels {
        parameters[JobNotes.Name.labels.rawValue].flatMap { NodeLabels(text: $0) } ?? NodeLabels()
    }

    /// The time of submission in milliseconds since 1970, according to the clock of the node that accepted the job.
    package var submittedAt: Int64? {
        get { self.notes[.submittedAt].flatMap { Int64($0) } }
        set { self.note(newValue.map { "\($0)" }, as: .submittedAt) }
    }

    /// The job's restart policy.
    package var restart: RestartPolicy {
        get { self.notes[.restart].flatMap { RestartPolicy(text: $0) } ?? RestartPolicy() }
        set { self.notes[.restart] = newValue == RestartPolicy() ? nil : newValue.text }
    }

    /// The digest of the submission request, if it has an idempotency ``key``.
    ///
    /// Reusing the key with a different request is an error.
    package var payload: String? {
        get { self.notes[.payload] }
        set { self.note(newValue, as: .payload) }
    }

    /// Whether this job takes over the actors and streams of a running job whose program has the same name.
    package var replacesRunning: Bool {
        get { self.notes[.replaces] != nil }
        set { self.notes[.replaces] = newValue ? "true" : nil }
    }

    /// Whether a stream without a checkpoint may start although an earlier run has written its sinks.
    package var startsOver: Bool {
        get { self.notes[.fromStart] != nil }
        set { self.notes[.fromStart] = newValue ? "true" : nil }
    }

    /// Whether the streams keep state that other definitions have computed.
    package var keepsState: Bool {
        get { self.notes[.keepState] != nil }
        set { self.notes[.keepState] = newValue ? "true" : nil }
    }

    /// Returns ``startsOver`` and ``keepsState`` of the job that has the given ``runParameters``.
    package static func consent(in parameters: [String: String]) -> (startsOver: Bool, keepsState: Bool) {
        (parameters[JobNotes.Name.fromStart.rawValue] != nil, parameters[JobNotes.Name.keepState.rawValue] != nil)
    }

    /// The ``StreamIdentity/keys`` of all streams, or nil if the program has no stream.
    package var routes: Set<String>? {
        get { self.notes[.routes].map { Set($0.split(separator: " ").map { String($0) }) } }
        set { self.note(newValue?.sorted().prefix(Self.routeLimit).joined(separator: " "), as: .routes) }
    }

    /// The maximum number of ``routes``, which fit in one parameter.
    private static let routeLimit: Int = 4_000

    /// The earlier job whose top-level calls this job replays, because it continues the same program.
    package var inheritedJournal: UInt64? {
        get { self.notes[.journal].flatMap { UInt64($0) } }
        set { self.note(newValue.map { String($0) }, as: .journal) }
    }

    /// The journals of the jobs that this one continues with an edited program, newest first.
    package var editedJournals: [UInt64] {
        get { self.notes[.editedJournals]?.split(separator: " ").compactMap { UInt64($0) } ?? [] }
        set {
            self.note(newValue.isEmpty ? nil : newValue.map { String($0) }.joined(separator: " "), as: .editedJournals)
        }
    }

    /// The records of the job's journal in a backup, in base64 and separated by spaces.
    package var savedCallText: String? {
        get { self.notes[.calls] }
        set { self.note(newValue, as: .calls) }
    }

    /// Whether the values of the top-level forms are included in the printed output.
    package var showsValues: Bool {
        get { self.notes[.showsValues] != nil }
        set { self.notes[.showsValues] = newValue ? "true" : nil }
    }
}

extension JobCatalog.Job {
    /// The phase of the job's handover from its predecessor, or nil if no handover is in progress.
    package internal(set) var handover: Handover? {
        get { self.program.predecessor == 0 ? nil : self.program.notes[.replaces].flatMap { Handover(rawValue: $0) } }
        set { self.program.notes[.replaces] = newValue?.rawValue ?? "true" }
    }

    /// The node that manages the newest run, or nil until a node has registered as its manager.
    package var manager: ReplicaID? {
        get { self.groups(.manager).first?.first }
        set { self.note(newValue.map { [[$0]] } ?? [], as: .manager) }
    }

    /// The last known node of each worker in the newest run, by worker index.
    ///
    /// The array is empty until the run has workers.
    package var workers: [ReplicaID] {
        get { self.groups(.workers).first ?? [] }
        set { self.note([newValue], as: .workers) }
    }

    /// The last known locations of the latest run's input files.
    ///
    /// Each entry lists the nodes that hold a file. At least one of them must be up for the file to be read.
    package var sites: [[ReplicaID]] {
        get { self.groups(.sites) }
        set { self.note(newValue, as: .sites) }
    }

    /// The identifiers of the outputs that the job's runs may have written.
    ///
    /// The next run may overwrite these outputs.
    package var outputs: [String] {
        JobNotes.Name.outputPages.compactMap { self.program.notes[$0] }.flatMap { page in
            page.utf8.split(separator: UInt8(ascii: "\n")).map { String(decoding: $0, as: UTF8.self) }
        }
    }

    mutating func add(output: String) {
        // A restart applies every command of the log again, so only the last page is searched for a duplicate.
        let last: Int = JobNotes.Name.outputPages.lastIndex { self.program.notes[$0] != nil } ?? 0
        let known: String = self.program.notes[JobNotes.Name.outputPages[last]] ?? ""
        guard !output.contains("\n"), !Self.hasLine(output, in: known) else { return }
        // If an output does not fit and goes unrecorded, the next run reports that it already exists.
        for page in JobNotes.Name.outputPages[last...] {
            let text: String = self.program.notes[page].map { $0 + "\n" + output } ?? output
            if text.utf8.count <= JobSubmission.parameterBytesLimit { return self.program.note(text, as: page) }
        }
    }

    private static func hasLine(_ line: String, in text: String) -> Bool {
        let (wanted, bytes): ([UInt8], [UInt8]) = (Array(line.utf8), Array(text.utf8) + [UInt8(ascii: "\n")])
        var start: Int = 0
        for end in bytes.indices where bytes[end] == UInt8(ascii: "\n") {
            if end - start == wanted.count, end > start, bytes[start..<end].elementsEqual(wanted) { return true }
            start = end + 1
        }
        return false
    }

    /// The job's restart history.
    package var restarts: JobRestarts {
        self.program.notes[.restarts].flatMap { JobRestarts($0, of: self.id) } ?? JobRestarts()
    }

    mutating func add(_ restart: JobRestart) {
        var restarts = self.restarts
        restarts.add(restart)
        self.program.note(restarts.text(of: self.id), as: .restarts)
    }

    /// The job as it was submitted, without the annotations that its runs added.
    ///
    /// The program's parameters are the lookup key for an earlier run's data, so they must not change.
    package var withoutNodes: JobCatalog.Job {
        var job = self
        for name in [.manager, .workers, .sites, .restarts] + JobNotes.Name.outputPages {
            job.program.notes[name] = nil
        }
        if job.handover != nil { job.handover = nil }
        return job
    }

    /// Decodes a list of node groups.
    ///
    /// The encoded value starts with the run's epoch, because older versions do not clear the value when they start a
    /// new run.
    private func groups(_ name: JobNotes.Name) -> [[ReplicaID]] {
        let text = self.program.notes[name] ?? ""
        guard let end = text.firstIndex(of: " "), UInt64(text[..<end]) == self.epoch else { return [] }
        return text[end...].split(separator: ",").map { group in
            let numbers = group.split(separator: " ").compactMap { UInt32($0) }
            return stride(from: 0, to: numbers.count - 1, by: 2).map { index in
                ReplicaID(node: numbers[index], incarnation: numbers[index + 1])
            }
        }
    }

    private mutating func note(_ groups: [[ReplicaID]], as name: JobNotes.Name) {
        var text = "\(self.epoch)"
        var separator = ""
        for group in groups where !group.isEmpty {
            let addition = separator + group.map { " \($0.node) \($0.incarnation)" }.joined()
            // A longer value would exceed the decoder's limit.
            guard text.utf8.count + addition.utf8.count <= JobSubmission.parameterBytesLimit else { break }
            text += addition
            separator = ","
        }
        self.program.note(separator.isEmpty ? nil : text, as: name)
    }
}
