package import ClusterCore
package import CoreTypes

/// What Weir itself notes about a job, beside the parameters that its submitter set.
///
/// In the log each note is one more parameter, a name with a text: nodes of older versions read such an entry, keep what they
/// don't know, and refuse one with other bytes (`docs/decisions/0067-notes-of-a-job-stay-among-its-parameters.md`). No other
/// code knows these names and texts.
struct JobNotes: Hashable, Sendable {
    enum Name: String, CaseIterable {
        case labels = "weir.node-labels"
        case manager = "weir.manager"
        case outputs = "weir.outputs"
        case payload = "weir.payload"
        case replaces = "weir.replaces"
        case restart = "weir.restart"
        case restarts = "weir.restarts"
        case showsValues = "weir.shows-values"
        case sites = "weir.sites"
        case submittedAt = "weir.submitted-at"
        case trace = "weir.traceparent"
        case workers = "weir.workers"
    }

    private var texts: [Name: String] = [:]

    subscript(name: Name) -> String? {
        get { self.texts[name] }
        set { self.texts[name] = newValue }
    }

    var count: Int { self.texts.count }

    /// As the log has them, in the order of their names.
    var parameters: [(name: String, value: String)] {
        Name.allCases.compactMap { name in self.texts[name].map { (name.rawValue, $0) } }
    }
}

extension JobSubmission {
    /// The first of some names that no submitter can use: Weir notes something under it.
    package static func reservedName(in names: some Sequence<String>) -> String? {
        names.filter { JobNotes.Name(rawValue: $0) != nil }.min()
    }

    /// Clients of older versions name the trace of their request among the parameters too.
    package static let tracingParameter = JobNotes.Name.trace.rawValue

    /// What its runs get: with the notes, as what an earlier run stored is found by all of them.
    package var runParameters: [String: String] {
        Dictionary(self.loggedParameters.map { ($0.name, $0.value) }) { $1 }
    }

    /// Parameters and notes as the log has them.
    var loggedParameters: [(name: String, value: String)] {
        (self.parameters + self.notes.parameters).sorted { $0.name < $1.name }
    }

    /// Notes something that can be done without, unless there are too many parameters already.
    fileprivate mutating func note(_ value: String?, as name: JobNotes.Name) {
        self.notes[name] = nil
        guard self.parameters.count + self.notes.count < Self.parametersLimit else { return }
        self.notes[name] = value
    }

    /// The span that its runs are parts of.
    package var trace: TraceContext? {
        get { self.notes[.trace].flatMap { TraceContext(traceparent: $0) } }
        set { self.note(newValue?.traceparent, as: .trace) }
    }

    /// What nodes must have for its workers to run on them.
    package var labels: NodeLabels {
        get { self.notes[.labels].flatMap { NodeLabels(text: $0) } ?? NodeLabels() }
        set { self.notes[.labels] = newValue.isEmpty ? nil : newValue.description }
    }

    /// Milliseconds since 1970, by the clock of the node that took it.
    package var submittedAt: Int64? {
        get { self.notes[.submittedAt].flatMap { Int64($0) } }
        set { self.note(newValue.map { "\($0)" }, as: .submittedAt) }
    }

    /// When it begins again.
    package var restart: RestartPolicy {
        get { self.notes[.restart].flatMap { RestartPolicy(text: $0) } ?? RestartPolicy() }
        set { self.notes[.restart] = newValue == RestartPolicy() ? nil : newValue.text }
    }

    /// Digest of what the request said, where it has a ``key``: another one with that key is a mistake.
    package var payload: String? {
        get { self.notes[.payload] }
        set { self.note(newValue, as: .payload) }
    }

    /// Whether it takes over the actors and streams of a job that runs a program with the same name.
    package var replacesRunning: Bool {
        get { self.notes[.replaces] != nil }
        set { self.notes[.replaces] = newValue ? "true" : nil }
    }

    /// Whether the values of its top-level forms are wanted among what it prints.
    package var showsValues: Bool {
        get { self.notes[.showsValues] != nil }
        set { self.notes[.showsValues] = newValue ? "true" : nil }
    }
}

extension JobCatalog.Job {
    /// The phase in which it is replacing its predecessor; nil if it is not.
    package internal(set) var handover: Handover? {
        get { self.program.predecessor == 0 ? nil : self.program.notes[.replaces].flatMap { Handover(rawValue: $0) } }
        set { self.program.notes[.replaces] = newValue?.rawValue ?? "true" }
    }

    /// The node that drives its newest run; nil before it has said so.
    package var manager: ReplicaID? {
        get { self.groups(.manager).first?.first }
        set { self.note(newValue.map { [[$0]] } ?? [], as: .manager) }
    }

    /// On which nodes the workers of its newest run are, or were last, by their places; empty before it has any.
    package var workers: [ReplicaID] {
        get { self.groups(.workers).first ?? [] }
        set { self.note([newValue], as: .workers) }
    }

    /// Where the files are that its newest run reads, or read last: each needs one of the nodes of a site.
    package var sites: [[ReplicaID]] {
        get { self.groups(.sites) }
        set { self.note(newValue, as: .sites) }
    }

    /// By what the next run knows what its runs have written, or may have: it writes that again.
    package var outputs: [String] {
        (self.program.notes[.outputs] ?? "").split(separator: "\n").map { String($0) }
    }

    mutating func add(output: String) {
        guard !self.outputs.contains(output), !output.contains("\n") else { return }
        let text = (self.outputs + [output]).joined(separator: "\n")
        // Of what isn't noted, the next run says that it is in the way.
        guard text.utf8.count <= JobSubmission.parameterBytesLimit else { return }
        self.program.note(text, as: .outputs)
    }

    /// Why it was begun again.
    package var restarts: JobRestarts {
        self.program.notes[.restarts].flatMap { JobRestarts($0, of: self.id) } ?? JobRestarts()
    }

    mutating func add(_ restart: JobRestart) {
        var restarts = self.restarts
        restarts.add(restart)
        self.program.note(restarts.text(of: self.id), as: .restarts)
    }

    /// The job as it was submitted: what an earlier run has stored is found by the program's parameters.
    package var withoutNodes: JobCatalog.Job {
        var job = self
        for name in [JobNotes.Name.manager, .workers, .sites, .outputs, .restarts] { job.program.notes[name] = nil }
        if job.handover != nil { job.handover = nil }
        return job
    }

    /// Nodes are noted behind the epoch of the run: an older version begins another one without removing them.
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
            // What is longer couldn't be read again.
            guard text.utf8.count + addition.utf8.count <= JobSubmission.parameterBytesLimit else { break }
            text += addition
            separator = ","
        }
        self.program.note(separator.isEmpty ? nil : text, as: name)
    }
}
