package import FluentSyntax
internal import Synchronization

/// The properties of a job's output that its first records determine, and on which all its subtasks must agree.
///
/// A layout is a list that is set once, such as the columns of a CSV sink. The subtasks of one process share the lists.
/// A worker process reports each addition to the managing process, which detects conflicts and stores the lists in
/// checkpoints.
///
/// Isolation: any thread.
package final class SinkLayouts: Sendable {
    private struct State {
        var lists: [String: [String]] = [:]
        var send: (@Sendable (String) -> Void)?
        var conflict: String?
    }

    /// The maximum length of a list, and of a name in bytes.
    ///
    /// Further or longer names are not added.
    static let limits = (count: 1_024, nameBytes: 1_024)
    private static let mark = "(layout)"
    private static let columnsPrefix = "the CSV columns of "

    private let state = Mutex(State())  // tidy:allow subtasks lock it only for a name that is new to them

    /// The error message if two processes have chosen different layouts.
    package var conflict: String? { self.state.withLock { $0.conflict } }

    /// Returns the columns of a CSV sink, which are the given fields if it has none yet.
    func columns(of sink: String, startingWith fields: [String]) -> [String] {
        self.establish(Self.columnsPrefix + sink, as: fields, limit: Self.limits.count)
    }

    /// Records the type of the keys that a topic receives in a textual form, such as "numbers".
    ///
    /// Returns an error message if keys of another type have had that form.
    package func claimKeys(of sink: String, like form: String, as type: String) -> String? {
        let subject = "the message keys of \(sink) that look like \(form)"
        guard let known = self.establish(subject, as: [type], limit: 1).first, known != type else { return nil }
        return Self.conflict(in: subject, known, type)
    }

    private func establish(_ subject: String, as names: [String], limit: Int) -> [String] {
        self.state.withLock { state in
            var list = state.lists[subject] ?? []
            guard list.isEmpty else { return list }
            for name in names
            where list.count < limit && name.utf8.count <= Self.limits.nameBytes && !list.contains(name) {
                // Sending under the lock puts the report before the output of every subtask that uses the name.
                state.send?(Self.entry(subject, list.count, name))
                list.append(name)
            }
            state.lists[subject] = list
            return list
        }
    }

    private static func conflict(in subject: String, _ first: String, _ second: String) -> String {
        guard subject.hasPrefix(Self.columnsPrefix) else {
            return "\(subject) come from both \(first) and \(second), so two groups such as 1 and \"1\" would replace "
                + "each other; convert the key to one type, for example with str, and start without the old state"
        }
        return "\(subject) differ between worker processes, so one column would contain both \(first.debugDescription) "
            + "and \(second.debugDescription); map each record to a list, such as [(get record :id) (get record :name)]"
    }

    // MARK: Other processes and runs

    private static func entry(_ subject: String, _ position: Int, _ name: String) -> String {
        "\(Self.mark)\t\(subject)\t\(position)\t\(name)"
    }

    package var lists: [String: [String]] { self.state.withLock { $0.lists } }

    /// Replaces the lists with those of a checkpoint.
    package func restore(_ lists: [String: [String]]) { self.state.withLock { ($0.lists, $0.conflict) = (lists, nil) } }

    func forward(to send: @escaping @Sendable (String) -> Void) { self.state.withLock { $0.send = send } }

    /// Applies the entry at the end of a worker's note, or returns false if there is none.
    func accept(_ note: String) -> Bool {
        let parts = note.split(separator: "\t", maxSplits: 3, omittingEmptySubsequences: false).map(String.init)
        guard parts.count == 4, parts[0].hasSuffix(Self.mark), let position = Int(parts[2]),
            (0..<Self.limits.count).contains(position)
        else { return false }
        self.state.withLock { state in
            if let known = state.lists[parts[1]]?.dropFirst(position).first {
                if known != parts[3] { state.conflict = state.conflict ?? Self.conflict(in: parts[1], known, parts[3]) }
            } else {
                state.lists[parts[1], default: []].append(parts[3])
            }
        }
        return true
    }
}

extension ConnectorCall {
    /// The name that identifies a sink in ``SinkLayouts``, so that a new destination starts without a layout.
    ///
    /// Several sinks can print to standard output, and are distinguished by their positions in the program.
    package var layoutName: String {
        guard case .string(let bytes)? = self.arguments.first else {
            return "\(self.name) at offset \(self.range.start)"
        }
        return String(decoding: bytes, as: UTF8.self).debugDescription
    }
}
