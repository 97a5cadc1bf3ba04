/// What one message did to one actor, and what it asks of the world.
///
/// Nothing of it has happened yet: whoever runs actors commits all of it at once, or none.
package struct ActorStep: Hashable, Sendable {
    /// Whether a clause took the message; otherwise all else is empty.
    package internal(set) var isTaken = true

    /// The encoded state for the next message; nil: as it was.
    package internal(set) var state: [UInt8]?

    /// In the order in which they were sent.
    package internal(set) var sends: [Send] = []

    /// In the order of the calls.
    package internal(set) var timers: [TimerChange] = []
    package internal(set) var spawned: [ActorSpawn] = []

    /// Whose ends the actor wants to hear of, as `(down ACTOR REASON)`.
    package internal(set) var watched: [ActorAddress] = []
    package internal(set) var copies: [Copy] = []
    package internal(set) var lines: [Line] = []

    /// Whether the actor ends once all this is done.
    package internal(set) var stops = false

    package struct Send: Hashable, Sendable {
        package let message: ActorMessage

        /// 0: at once.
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

    /// A state to be read on other nodes.
    package struct Copy: Hashable, Sendable {
        /// Numbers, addresses or labels of nodes.
        package let nodes: [String]
        package let state: [UInt8]
    }

    /// A line for whoever runs the program.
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

/// What the world is for a step: a step that is run again with the same does the same.
package struct ActorMoment: Hashable, Sendable {
    /// What `(now)` answers.
    package let millisecondsSince1970: Int64

    /// For identifiers and the names of new actors: another one for each step.
    package let seed: UInt128

    package init(millisecondsSince1970: Int64, seed: UInt128) {
        self.millisecondsSince1970 = millisecondsSince1970
        self.seed = seed
    }
}
