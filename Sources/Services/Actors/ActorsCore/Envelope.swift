package import CoreTypes
internal import WireFormat

/// The metadata that accompanies a message.
package struct Envelope: Hashable, Sendable {
    /// Whether the message is an unsolicited message from another program.
    ///
    /// Only exported actors accept such messages.
    package var isForeign: Bool

    /// The span that sent the message, or nil if the message is not traced.
    package var parent: TraceContext?

    /// The maximum number of trace spans for this message and all downstream messages.
    ///
    /// A limit is needed because actors can exchange messages forever.
    package var spanBudget: UInt16

    package static let spansLimit: UInt16 = 128

    package init(isForeign: Bool = false, parent: TraceContext? = nil, spanBudget: UInt16 = Envelope.spansLimit) {
        self.isForeign = isForeign
        self.parent = parent?.isSampled == true && spanBudget > 0 ? parent : nil
        self.spanBudget = self.parent == nil ? 0 : spanBudget
    }

    /// Returns the envelope for one of the `count` messages that a step sends.
    ///
    /// The remaining span budget is divided among those messages.
    func handedOn(by span: TraceContext, place: Int, of count: Int) -> Envelope {
        let (share, rest) = (Int(self.spanBudget) - 1).quotientAndRemainder(dividingBy: count)
        return Envelope(parent: span, spanBudget: UInt16(clamping: place < rest ? share + 1 : share))
    }

    func write(to writer: inout MessageWriter) {
        writer.write(self.isForeign)
        writer.write(self.parent) { parent, writer in
            writer.write(parent.traceparent)
            writer.write(self.spanBudget)
        }
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        let isForeign = try reader.readFlag()
        if try reader.readFlag() {
            self.init(
                isForeign: isForeign,
                parent: TraceContext(traceparent: try reader.readText()),
                spanBudget: try reader.read()
            )
        } else {
            self.init(isForeign: isForeign)
        }
    }
}

/// An actor step that is recorded as a span in a distributed trace.
package struct TracedStep: Hashable, Sendable {
    package let context: TraceContext
    package let parent: UInt64

    /// The actor type and the message name, such as `cart add`.
    package let name: String
    package internal(set) var failure: String?
}
