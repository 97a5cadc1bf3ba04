internal import FluentSyntax

/// The state of the task that a machine is running.
struct TaskContext {
    /// A subscription created by `watch-map`.
    struct Watch {
        let map: String

        /// The index under which the machine has registered the callback.
        let function: Int
        let range: SourceRange

        /// The version after which changes to a strongly consistent map are reported.
        ///
        /// An eventually consistent map uses `cursor` instead.
        var since = UInt64.max
        var cursor: EventualCursor?
    }

    /// The state of an `(events …)` response.
    struct Stream {
        /// The head of the response, or nil once it has been sent.
        var head: OutgoingResponse?

        var watches: [Watch] = []

        /// The version up to which all changes have been fetched.
        var seen = UInt64.max

        /// The pending callback invocations, in reverse order.
        var pending: [(watch: Int, change: CallOutcome.Change)] = []

        /// Whether the task is idle between callbacks, as opposed to suspended at an instruction.
        var isIdle = false

        /// The request that polls the watched maps for further changes.
        var poll: ExternalCall.Request {
            let maps = self.watches.filter { $0.cursor == nil }.map(\.map)
            return .changes(maps: maps, after: self.seen, eventual: self.watches.compactMap(\.cursor))
        }

        /// Queues `watch-map` callbacks for new changes.
        ///
        /// `changes` holds all changes to strongly consistent maps up to `version`. New changes to eventually
        /// consistent maps are queued too.
        mutating func schedule(_ changes: [CallOutcome.Change], through version: UInt64) throws(EvaluationError.Code) {
            self.seen = version
            for change in changes {
                for (index, watch) in self.watches.enumerated() where watch.map == change.map {
                    if watch.since < change.version { self.pending.append((index, change)) }
                }
            }
            for (index, watch) in self.watches.enumerated() {
                for change in try self.watches[index].cursor?.advance(map: watch.map) ?? [] {
                    self.pending.append((index, change))
                }
            }
            self.pending.reverse()
        }
    }

    /// The deadline of the task, which is `Int64.max` once the head of an event stream has been sent.
    var deadline: Int64
    let isHTTP: Bool

    /// Whether the method is `GET` or `HEAD`.
    let isRead: Bool
    var headers: [HTTPHeader] = []
    var isLogged = false
    var stream: Stream?

    func result(_ outcome: TaskResult.Outcome) -> TaskResult {
        var result = TaskResult(outcome)
        (result.headers, result.isLogged) = (self.headers, self.isLogged)
        return result
    }

    /// Returns the call that writes bytes to the event stream, preceded by the response head if that has not been sent
    /// yet.
    mutating func write(event bytes: [UInt8]) -> ExternalCall.Request {
        var head = self.stream?.head.take()
        head?.headers += self.headers
        self.deadline = .max
        return .event(head: head, bytes)
    }

    /// Formats a server-sent event (HTML Living Standard §9.2): each line of the data is written as a separate `data`
    /// field.
    static func event(_ data: [UInt8], called name: String?) -> [UInt8] {
        var bytes = name.map { Array("event: \($0)\n".utf8) } ?? []
        bytes += "data: ".utf8
        for (index, byte) in data.enumerated() {
            if byte == UInt8(ascii: "\r"), data.dropFirst(index + 1).first == UInt8(ascii: "\n") { continue }
            if byte == UInt8(ascii: "\r") || byte == UInt8(ascii: "\n") {
                bytes += "\ndata: ".utf8
            } else {
                bytes.append(byte)
            }
        }
        return bytes + "\n\n".utf8
    }
}
