package import FluentSyntax

/// The optimised plan of a streaming job, which the engine compiles and runs.
package struct StreamPlan: Sendable {
    package let definition: StreamDefinition

    /// The decode step.
    ///
    /// If fields are projected, the map function's fields come first, followed by the time function's.
    package let decode: DecodeStep

    /// The map function after inlining and constant folding.
    ///
    /// It takes fields if ``decode`` projects them.
    ///
    /// It emits a key and ``columnCount`` values, as ``StreamDefinition/map`` does.
    package let map: MapFunction

    /// The number of values that the map function emits with the key.
    ///
    /// If ``reduce`` consists of aggregates, these are their inputs.
    package let columnCount: Int

    /// The event time function.
    ///
    /// If ``decode`` projects fields, it takes the last ``TimeFunction/fieldCount`` of them.
    package let time: TimeFunction?

    /// The stages after the map function, with their functions inlined.
    package let stages: [StreamStage]

    /// The reduce function, converted to aggregates if they were recognised, or nil if there is no window.
    package let reduce: WindowReduce?

    /// The rewrites that the optimisation passes applied or rejected.
    package let rewrites: [Rewrite]

    /// The diagnostic probes: one for the map function, followed by one for each stage's map.
    package internal(set) var probes: [StepProbe] = []

    /// For each stateful operator, the hashes of the parameters and definitions that its keys and values depend on.
    package var fingerprints: [String: [String: UInt64]] = [:]

    /// The optimised graph of a `define-dataflow`, or nil for the other forms.
    var dataflow: StreamGraph?

    package init(
        definition: StreamDefinition,
        decode: DecodeStep,
        map: (function: MapFunction, columnCount: Int),
        time: TimeFunction?,
        stages: [StreamStage] = [],
        reduce: WindowReduce?,
        rewrites: [Rewrite]
    ) {
        self.definition = definition
        self.decode = decode
        self.map = map.function
        self.columnCount = map.columnCount
        self.time = time
        self.stages = stages
        self.reduce = reduce
        self.rewrites = rewrites
    }
}

/// A stream's event time function, as specified by `:time`.
package struct TimeFunction: Sendable {
    /// The projected function, which has one parameter per field, or nil if the function needs the whole record.
    package let overFields: Closure?

    /// The number of parameters of ``overFields``.
    package let fieldCount: Int

    /// The original function, which takes the whole record and also accepts records that are not maps.
    package let whole: Closure

    package init(overFields: Closure?, fieldCount: Int, whole: Closure) {
        self.overFields = overFields
        self.fieldCount = fieldCount
        self.whole = whole
    }
}
