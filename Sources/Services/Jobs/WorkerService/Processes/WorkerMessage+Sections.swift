internal import ConnectorKit
internal import CoreTypes
internal import Engine
internal import JobsCore
internal import WireFormat

extension WorkerMessage {
    /// Returns the encoded messages that carry this one to the manager.
    func encoded(withSections: Bool = MessageSections.areEnabled) -> [[UInt8]] {
        guard withSections else { return self.oldMessages.map(\.bytes) }
        let fields: [MessageSections.Heading: [String]]
        var body = self
        switch self {
        case .notice(.retrying(let reason)): (body, fields) = (.note(reason), [.retry: []])
        case .notice(.warning(let warning)): (body, fields) = (.note(warning.line), [.warning: []])
        case .notice(.profile(let loads)):
            let pairs: [(String, String)] = loads.map { ($0.text, String($1)) }.sorted(by: <)
            (body, fields) = (.note(""), [.profile: pairs.flatMap { [$0, $1] }])
        case .stream(.snapshot(let snapshot)) where snapshot.frontier != InputFrontier():
            fields = [.frontier: [snapshot.frontier.unreadTime, snapshot.frontier.age].map { String($0) }]
        case .output(_, let result) where result.parts.contains(where: { !$0.shape.isEmpty }):
            fields = [.shape: [TextShape(of: result.parts).text]]
        default:
            guard let failure else { return [self.bytes] }
            fields = [.failure: [failure.fault.rawValue, String(failure.isOutage)]]
        }
        return [MessageSections(body.bytes, fields).bytes]
    }

    init(received bytes: [UInt8]) throws(MessageError) {
        let sections = try MessageSections(bytes)
        try self.init(sections.body)
        if let fields = sections[.failure], fields.count == 2 {
            self.failure?.fault = JobFault(name: fields[0])
            self.failure?.isOutage = Bool(fields[1]) == true
        } else if case .stream(.snapshot(var snapshot)) = self, let fields = sections[.frontier] {
            guard fields.count == 2, let time = Int64(fields[0]), let age = Int64(fields[1]), age >= 0 else {
                throw .invalid("the frontier of a snapshot", offset: 0)
            }
            snapshot.frontier = InputFrontier(unreadTime: time, age: age)
            self = .stream(.snapshot(snapshot))
        } else if case .output(let attempt, var result) = self, let text = sections[.shape]?.first {
            let shape = TextShape(text: text)
            for index in result.parts.indices { result.parts[index].shape = shape }
            self = .output(attempt, result)
        } else if case .note = self, let fields = sections[.profile] {
            var loads: FunctionProfile.Loads = [:]
            for index in stride(from: 1, to: min(fields.count, 2 * FunctionProfile.siteLimit), by: 2) {
                guard let site = FunctionProfile.Site(text: fields[index - 1]) else { continue }
                loads[site] = UInt32(fields[index]).map(Int.init)
            }
            self = .notice(.profile(loads))
        } else if case .note(let reason) = self, sections[.retry] != nil {
            self = .notice(.retrying(reason))
        } else if case .note(let line) = self, sections[.warning] != nil, let warning = HealthWarning(parsing: line) {
            self = .notice(.warning(warning))
        } else {
            self.readOldEncodings()
        }
    }

    /// The failure of a subtask that the message reports.
    var failure: JobFailure? {
        get {
            switch self {
            case .stream(.failed(_, let failure)), .report(.subtaskFailed(_, let failure)): failure
            default: nil
            }
        }
        set {
            guard let newValue else { return }
            if case .stream(.failed(let subtask, _)) = self { self = .stream(.failed(subtask, newValue)) }
            if case .report(.subtaskFailed(let attempt, _)) = self { self = .report(.subtaskFailed(attempt, newValue)) }
        }
    }
}

extension ProgramEvent {
    func encoded(withSections: Bool = MessageSections.areEnabled) -> [UInt8] {
        guard case .progress(_, let notices) = self, !notices.isEmpty else { return self.bytes }
        return withSections ? MessageSections(self.bytes, [.notices: notices.map(\.text)]).bytes : self.oldEvent.bytes
    }

    init(received bytes: [UInt8]) throws(MessageError) {
        let sections = try MessageSections(bytes)
        try self.init(sections.body)
        if case .progress(let streams, _) = self, let notices = sections[.notices] {
            self = .progress(streams, notices: notices.compactMap { ProgramNotice(parsing: $0) })
        } else {
            self.readOldEncodings()
        }
    }
}
