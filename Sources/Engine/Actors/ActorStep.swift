/// The result of handling one message, including the effects that the actor requests.
///
/// None of the effects has been applied yet. The actor runtime commits them atomically.
package struct ActorStep: Hashable, Sendable {
    /// Whether a clause matched the message.
    ///
    /// If not, all other properties are empty.
    package internal(set) var isTaken = true

    /// The encoded state for the next message, or nil if it is unchanged.
    package internal(set) var state: [UInt8]?

    /// The outgoing messages in the order in which they were sent.
    package internal(set) var sends: [Send] = []

    /// The timer changes in the order of the calls.
    package internal(set) var timers: [TimerChange] = []
    package internal(set) var spawned: [ActorSpawn] = []

    /// The actors that this actor has started to watch.
    ///
    /// It receives `(down ACTOR REASON)` when one of them terminates.
    package internal(set) var watched: [ActorAddress] = []
    package internal(set) var copies: [Copy] = []
    package internal(set) var lines: [Line] = []

    /// Whether the actor stops after these effects.
    package internal(set) var stops = false

    package struct Send: Hashable, Sendable {
        package let message: ActorMessage

        /// The delay before delivery, or 0 to send immediately.
        package let delayMilliseconds: Int64
    }

    /// A change to one of the actor's named timers.
    package enum TimerChange: Hashable, Sendable {
        case set(name: [UInt8], content: [UInt8], delayMilliseconds: Int64)
        case cancel(name: [UInt8])

        package var name: [UInt8] {
            switch self {
            case .set(let name, _, _), .cancel(let name): name
            }
        }
    }

    /// A request to publish a read-only copy of an actor's state to other nodes.
    package struct Copy: Hashable, Sendable {
        /// The numbers, addresses or labels of the nodes.
        package let nodes: [String]
        package let state: [UInt8]
    }

    /// A line of output for the user who runs the program.
    package struct Line: Hashable, Sendable {
        package enum Kind: Hashable, Sendable {
            case printed
            case info
            case warning
            case error
        }

        package let kind: Kind
        package let text: [UInt8]

        package init(kind: Kind, text: [UInt8]) {
            self.kind = kind
            self.text = text
        }
    }
}

/// The time and random seed of a step.
///
/// Re-running a step with the same values produces the same result.
package struct ActorMoment: Hashable, Sendable {
    /// The value that `(now)` returns.
    package let millisecondsSince1970: Int64

    /// The seed for identifiers and the keys of new actors, which differs for each step.
    package let seed: UInt128

    package init(millisecondsSince1970: Int64, seed: UInt128) {
        self.millisecondsSince1970 = millisecondsSince1970
        self.seed = seed
    }
}
