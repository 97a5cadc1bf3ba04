internal import CoreTypes
internal import JobsCore

/// The encodings of 0.5.0 and earlier, in which facts are log messages with a prefix.
extension WorkerMessage.Notice {
    private static let retryPrefix = "retrying: "
    private static let warningPrefix = "health: "

    var oldNote: String {
        switch self {
        case .retrying(let reason): Self.retryPrefix + reason
        case .warning(let warning): Self.warningPrefix + warning.line
        case .outage(let cause): ProgramNotice.outage(cause).text
        case .profile: ""
        }
    }

    fileprivate init?(oldNote note: String) {
        if note.hasPrefix(Self.retryPrefix) {
            self = .retrying(String(note.dropFirst(Self.retryPrefix.count)))
        } else if note.hasPrefix(Self.warningPrefix),
            let warning = HealthWarning(parsing: String(note.dropFirst(Self.warningPrefix.count)))
        {
            self = .warning(warning)
        } else if case .outage(let cause)? = ProgramNotice(parsing: note) {
            self = .outage(cause)
        } else {
            return nil
        }
    }
}

extension WorkerMessage {
    var oldMessages: [WorkerMessage] {
        if case .notice(.profile) = self { return [] }
        guard case .stream(.failed(_, let failure)) = self, failure.isOutage else { return [self] }
        return [.notice(.outage(failure.message)), self]
    }

    mutating func readOldEncodings() {
        if case .note(let text) = self, let notice = Notice(oldNote: text) { self = .notice(notice) }
        if let failure { self.failure?.fault = JobFault(oldFailure: failure.message) }
    }
}

/// The encoding of 0.5.0 and earlier, in which notices are lines among the statuses.
extension ProgramEvent {
    var oldEvent: ProgramEvent {
        guard case .progress(let streams, let notices) = self else { return self }
        return .progress(streams + notices.map(\.text))
    }

    mutating func readOldEncodings() {
        guard case .progress(let lines, _) = self else { return }
        let notices = lines.compactMap { ProgramNotice(parsing: $0) }
        self = .progress(lines.filter { ProgramNotice(parsing: $0) == nil }, notices: notices)
    }
}
