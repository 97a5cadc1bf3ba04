internal import CoreTypes
package import FluentSyntax
package import JobPlan

/// An algebraic law that a combiner must obey, because it may run zero or more times and may receive its own results as
/// input.
package enum CombinerLaw: String, CaseIterable, Hashable, Sendable {
    /// The combiner succeeds whenever the reduce function does.
    case total
    /// The result does not depend on the order of the values.
    case order
    /// Combining two subsets separately and then combining the results is the same as combining all values at once.
    case parts
    /// Combining a single result again leaves it unchanged.
    case again
    /// A combined value may be mixed with values that were not combined.
    case mixed
    /// The reduce function produces the same output from combined values as from the original values.
    case reduce
}

/// A set of values for which a combiner violates a law.
package struct CombinerCounterexample: Hashable, Sendable {
    package let law: CombinerLaw

    /// The test values, divided into two subsets.
    package let first: [Constant]
    package let second: [Constant]

    /// Whether the second subset was also combined.
    ///
    /// If not, its raw values were mixed with the combined result of the first subset.
    package let combinesSecond: Bool

    /// The two results that should have been equal.
    ///
    /// They are values or, when testing the reduce function, lists of emitted pairs.
    ///
    /// `found` is nil if the evaluation failed.
    package let expected: Constant?
    package let found: Constant?
    package let failure: EvaluationError?
}

/// The result of testing a combiner.
package struct CombinerVerdict: Hashable, Sendable {
    /// A counterexample, or nil if none was found.
    package let counterexample: CombinerCounterexample?

    /// The human-readable names of the value types that were tested.
    ///
    /// The list is empty if the combiner accepts none of the generated values.
    package let shapes: [String]

    /// The candidate value types that the combiner rejected, each with the first error that it raised.
    package let refused: [RefusedShape]
    package let sampleCount: Int

    /// Whether the reduce function accepted the generated values, and was therefore included in the test.
    package let triesReduce: Bool
}

/// A type of generated test values on which a combiner fails.
package struct RefusedShape: Hashable, Sendable {
    /// The human-readable name of the value type.
    package let name: String
    package let failure: EvaluationError
}

/// A property test that checks a job's combiner with generated values.
///
/// It is pure, and deterministic for a given seed.
package struct CombinerLaws: ~Copyable {
    private var trial: CombinerTrial
    private let emitted: EmittedShapes
    private var random: SplitMix64
    private var refused: [RefusedShape] = []

    /// A key for which the reduce function accepts the generated values, or nil if none was found.
    private var key: Constant?

    private static let samplesPerShape = 400
    private static let probeCount = 24
    private static let valuesLimit = 4

    /// The value types to try if the type cannot be inferred from the program.
    private static let guesses: [ValueShape] = [
        .integer, .float, .number, .string, .list(.integer), .list(.string), .tuple([.number, .number]),
    ]

    package init(
        combiner: Closure,
        reduce: Closure,
        emitted: EmittedShapes,
        seed: UInt64
    ) throws(CompilationError) {
        self.trial = try CombinerTrial(combiner: combiner, reduce: reduce)
        self.emitted = emitted
        self.random = SplitMix64(seed: seed)
    }

    /// Searches for values that violate a combiner law.
    package mutating func verdict() -> CombinerVerdict {
        let shape = self.emitted.value
        let shapes = shape.isKnown ? [shape] : Self.guesses.map { shape.filled(with: $0) }
        var tried: [String] = []
        var sampleCount = 0
        var triesReduce = false
        for candidate in shapes {
            guard self.takes(candidate, isGuess: !shape.isKnown) else { continue }
            tried.append(candidate.name)
            self.key = self.fittingKey(candidate)
            triesReduce = triesReduce || self.key != nil
            for _ in 0..<Self.samplesPerShape {
                sampleCount += 1
                let first = self.values(candidate)
                let second = self.values(candidate)
                guard let found = self.counterexample(first, second) else { continue }
                return CombinerVerdict(
                    counterexample: self.shrunk(found),
                    shapes: tried,
                    refused: self.refused,
                    sampleCount: sampleCount,
                    triesReduce: triesReduce
                )
            }
        }
        return CombinerVerdict(
            counterexample: nil,
            shapes: tried,
            refused: self.refused,
            sampleCount: sampleCount,
            triesReduce: triesReduce
        )
    }

    private mutating func values(_ shape: ValueShape) -> [Constant] {
        (0..<self.random.next(in: 1..<Self.valuesLimit + 1)).map { _ in shape.makeValue(&self.random) }
    }

    // MARK: Accepted shapes and keys

    /// Returns whether the combiner should be tested with values of the given shape.
    ///
    /// A shape that was guessed rather than inferred is used only if the combiner never fails on it.
    private mutating func takes(_ shape: ValueShape, isGuess: Bool) -> Bool {
        guard isGuess else { return true }
        for _ in 0..<Self.probeCount {
            let values = self.values(shape)
            do throws(EvaluationError) {
                let once = try self.trial.combined(values)
                _ = try self.trial.combined([once] + values)
            } catch {
                self.refused.append(RefusedShape(name: shape.name, failure: error))
                return false
            }
        }
        return true
    }

    /// Returns a key for which the reduce function accepts values of the given shape, or nil if none is found.
    private mutating func fittingKey(_ shape: ValueShape) -> Constant? {
        let guesses: [Constant] = [.string(Array("key".utf8)), .integer(1), .list([.integer(1), .integer(2)])]
        let known = self.emitted.key
        let candidates = known.isKnown ? (0..<3).map { _ in known.makeValue(&self.random) } : guesses
        for candidate in candidates {
            var isFitting = true
            for _ in 0..<Self.probeCount where isFitting {
                let values = self.values(shape)
                do throws(EvaluationError) {
                    _ = try self.trial.reduced(values, key: candidate)
                } catch {
                    isFitting = error.code.isOutOfRange
                }
            }
            if isFitting { return candidate }
        }
        return nil
    }

    /// Shrinks a counterexample until no value can be removed from it.
    private mutating func shrunk(_ found: CombinerCounterexample) -> CombinerCounterexample {
        var smallest = found
        var isSmaller = true
        while isSmaller {
            isSmaller = false
            let count = smallest.first.count + smallest.second.count
            for index in 0..<count where !isSmaller {
                var (first, second) = (smallest.first, smallest.second)
                if index < first.count { first.remove(at: index) } else { second.remove(at: index - first.count) }
                guard !first.isEmpty, !second.isEmpty, let smaller = self.counterexample(first, second) else {
                    continue
                }
                smallest = smaller
                isSmaller = true
            }
        }
        return smallest
    }

    // MARK: Laws

    private mutating func counterexample(_ first: [Constant], _ second: [Constant]) -> CombinerCounterexample? {
        do throws(EvaluationError) {
            let a = try self.trial.combined(first)
            let b = try self.trial.combined(second)
            let all = try self.trial.combined(first + second)
            let equality = ApproximateEquality(scaledTo: first + second + [a, b, all])
            let shuffled = (first + second).shuffled(using: &self.random)
            let single = try self.trial.combined([first[0]])
            let comparisons: [(CombinerLaw, expected: Constant, found: Constant)] = [
                (.order, all, try self.trial.combined(shuffled)),
                (.parts, all, try self.trial.combined([a, b])),
                (.again, a, try self.trial.combined([a])),
                (.mixed, try self.trial.combined([first[0]] + second), try self.trial.combined([single] + second)),
            ]
            for (law, expected, found) in comparisons where !self.areEquivalent(expected, found, equality) {
                return CombinerCounterexample(
                    law: law,
                    first: first,
                    second: second,
                    combinesSecond: law == .parts,
                    expected: expected,
                    found: found,
                    failure: nil
                )
            }
            return self.reduceCounterexample(first, second, combined: [[a] + second, [a, b]], equality)
        } catch {
            return self.failure(error, first, second)
        }
    }

    /// Returns whether two values are interchangeable, because they are equal or the reduce function produces the same
    /// output for both.
    private mutating func areEquivalent(
        _ left: Constant,
        _ right: Constant,
        _ equality: ApproximateEquality
    ) -> Bool {
        if equality.areEqual(left, right) { return true }
        guard let key = self.key else { return false }
        do throws(EvaluationError) {
            let mine = try self.trial.reduced([left], key: key)
            return equality.areSame(mine, try self.trial.reduced([right], key: key))
        } catch {
            return false
        }
    }

    /// Returns a counterexample for the given combiner error, or nil if the reduce function also fails or a number
    /// overflowed.
    private mutating func failure(
        _ error: EvaluationError,
        _ first: [Constant],
        _ second: [Constant]
    ) -> CombinerCounterexample? {
        if error.code.isOutOfRange { return nil }
        if let key = self.key, (try? self.trial.reduced(first + second, key: key)) == nil { return nil }
        return CombinerCounterexample(
            law: .total,
            first: first,
            second: second,
            combinesSecond: false,
            expected: nil,
            found: nil,
            failure: error
        )
    }

    private mutating func reduceCounterexample(
        _ first: [Constant],
        _ second: [Constant],
        combined: [[Constant]],
        _ equality: ApproximateEquality
    ) -> CombinerCounterexample? {
        guard let key = self.key, let expected = try? self.trial.reduced(first + second, key: key) else { return nil }
        for (index, values) in combined.enumerated() {
            var found: [Constant]?
            var failure: EvaluationError?
            do throws(EvaluationError) {
                found = try self.trial.reduced(values, key: key)
            } catch {
                if error.code.isOutOfRange { continue }
                failure = error
            }
            if let found, equality.areSame(expected, found) { continue }
            return CombinerCounterexample(
                law: .reduce,
                first: first,
                second: second,
                combinesSecond: index > 0,
                expected: .list(expected),
                found: found.map { .list($0) },
                failure: failure
            )
        }
        return nil
    }
}

extension EvaluationError.Code {
    /// Whether the error means only that the generated numbers were too large, and not that the program is wrong.
    fileprivate var isOutOfRange: Bool {
        if case .integerOverflow = self { true } else { false }
    }
}
