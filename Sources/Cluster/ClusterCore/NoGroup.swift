package import CoreTypes

/// A placeholder state machine for a service that exchanges messages but has no Raft group.
package struct NoGroup: StateMachine {
    package init() {}

    package mutating func apply(_ command: [UInt8], at index: LogIndex) throws(UnreadableCommand) -> [UInt8] {
        throw UnreadableCommand()
    }

    package func reply(_ query: [UInt8]) -> [UInt8] { [] }
    package func part(_ number: Int) -> [UInt8]? { nil }
    package mutating func restore(_ part: ArraySlice<UInt8>) -> Bool { false }
}
