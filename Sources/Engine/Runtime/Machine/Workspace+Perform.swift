internal import FluentSyntax

/// The pure builtins, which need only their arguments and an allocator.
///
/// The arguments have already been evaluated for the current record, and their count has been checked. No argument is a
/// stream.
extension Workspace {
    mutating func perform(_ builtin: Builtin, _ arguments: Elements) throws(Code) -> Value {
        switch builtin {
        case .add, .subtract, .multiply, .divide, .quotient, .remainder, .modulo, .increment, .decrement, .absolute,
            .floor, .ceiling, .round, .squareRoot, .power:
            try self.performArithmetic(builtin, arguments)
        case .equal, .notEqual, .less, .lessOrEqual, .greater, .greaterOrEqual:
            try self.performComparison(builtin, arguments)
        case .not, .isNil, .isEmpty, .isString, .isNumber, .isInteger, .isFloat, .isBoolean, .isList, .isMap, .isSet,
            .isKeyword, .isSymbol, .isFunction, .isPermanentFailure:
            try self.performPredicate(builtin, arguments[0])
        case .str, .join, .trim, .lower, .upper, .startsWith, .endsWith, .substring, .format, .parseInt, .parseFloat,
            .keyword, .symbol, .name, .unicodeNormalize:
            try self.performText(builtin, arguments)
        case .split, .replace, .reMatch, .reFindAll:
            try self.performMatching(builtin, arguments)
        case .get, .getIn, .assoc, .dissoc, .update, .keys, .vals, .merge, .set, .conj, .contains:
            try self.performLookup(builtin, arguments)
        case .list, .count, .first, .rest, .last, .nth, .take, .drop, .concat, .append, .cons, .reverse, .range, .zip,
            .second:
            try self.performSequence(builtin, arguments)
        case .sort, .sortBy, .distinct, .groupBy, .frequencies:
            try self.performOrdering(builtin, arguments)
        case .sum, .min, .max, .mean, .countDistinct, .quantile, .median, .standardDeviation, .variance:
            try self.performAggregate(builtin, arguments)
        case .parseJSON, .toJSON, .hash:
            try self.performEncoding(builtin, arguments[0])
        case .parseTime, .formatTime:
            try self.performTime(builtin, arguments)
        case .addTime, .truncateTime:
            try self.performCalendar(builtin, arguments)
        case .logarithm, .decimalLogarithm, .exponential, .sine, .cosine, .tangent, .arcSine, .arcCosine, .arcTangent,
            .arcTangent2:
            try self.performMathematics(builtin, arguments)
        case .bitAnd, .bitOr, .bitXor, .bitNot, .shiftLeft, .shiftRight, .shiftRightUnsigned:
            try self.performBitwise(builtin, arguments)
        case .random, .randomInteger: try self.performRandom(builtin, arguments)
        case .md5, .sha256, .base64Encode, .base64Decode, .urlEncode, .urlDecode:
            try self.performCoding(builtin, arguments[0])
        case .parseURL: try self.parseURL(arguments[0])
        case .padLeft, .padRight: try self.pad(builtin, arguments)
        case .indexOf, .assocIn, .updateIn, .selectKeys, .partition, .partitionAll, .partitionBy, .maxBy, .minBy,
            .setUnion, .setIntersection, .setDifference:
            try self.performCollection(builtin, arguments)
        // Direct calls of `fnil` are compiled to closures, but a function stored by another version of the program can
        // still refer to it.
        case .fnil:
            throw .invalidArgument(operation: builtin.name, reason: "it can only be called directly by name")
        // The compiler expands higher-order builtins, and the machine dispatches builtins that have side effects.
        default:
            preconditionFailure("\(builtin.name) must be handled by the compiler or the machine")
        }
    }

    private func performPredicate(_ builtin: Builtin, _ value: Value) throws(Code) -> Value {
        switch builtin {
        case .not: Value(!value.isTruthy)
        case .isNil: Value(value.has(.nil))
        case .isEmpty: Value(try self.isEmpty(value))
        case .isString: Value(value.has(.string))
        case .isNumber: Value(value.isNumber)
        case .isInteger: Value(value.isWholeNumber)
        case .isFloat: Value(value.has(.float))
        case .isBoolean: Value(value.has(.boolean))
        case .isList: Value(value.has(.list))
        case .isMap: Value(value.has(.map))
        case .isSet: Value(value.has(.set))
        case .isKeyword: Value(value.has(.keyword))
        case .isSymbol: Value(value.has(.symbol))
        case .isPermanentFailure:
            // The argument is an error map, as received by `catch` and `on-failure`.
            Value(
                value.has(.map)
                    && value.entry("error").map { $0.isText && EvaluationError.Code.isPermanent($0.text.string) }
                        == true
            )
        default: Value(value.isFunction)
        }
    }

    private func isEmpty(_ value: Value) throws(Code) -> Bool {
        guard value.has(.string) || Self.isSequence(value) else {
            throw self.mismatch(.isEmpty, TypeName.sequence, value)
        }
        return value.has(.nil) || value.count == 0
    }

    private mutating func performEncoding(_ builtin: Builtin, _ value: Value) throws(Code) -> Value {
        switch builtin {
        case .hash:
            self.scratch.removeAll()
            try self.encodeKey(value, .hash)
            try self.count(bytes: self.scratch.count)
            let hash = ValueCodec.hash(self.scratch.bytes)
            return Value(Int64(truncatingIfNeeded: hash & 0x7FFF_FFFF_FFFF_FFFF))
        case .toJSON:
            self.scratch.removeAll()
            try self.writeJSON(value)
            return try self.takeScratch()
        default:
            return try self.parseJSON(value)
        }
    }

    private mutating func encodeKey(_ value: Value, _ builtin: Builtin) throws(Code) {
        var walk = ValueWalk(stepsLeft: self.allStepsLeft)
        do throws(ValueWalkError) {
            try ValueCodec.encodeKey(value, into: &self.scratch, walk: &walk)
        } catch {
            throw self.failure(error, builtin)
        }
        self.charge(walk)
    }

    private mutating func writeJSON(_ value: Value) throws(Code) {
        var json = ValueJSON(byteLimit: self.limits.memoryBytes, walk: ValueWalk(stepsLeft: self.allStepsLeft))
        do throws(ValueWalkError) {
            try json.append(value, to: &self.scratch)
        } catch {
            throw self.failure(error, .toJSON)
        }
        self.charge(json.walk)
    }

    private mutating func parseJSON(_ value: Value) throws(Code) -> Value {
        let text = try self.text(value, .parseJSON)
        try self.count(text.count / 8)
        do throws(JSONError) {
            return try JSONReader.read(text, in: &self.arena)
        } catch {
            switch error {
            case .outOfMemory: throw self.memoryLimit
            case .tooDeep(let offset):
                let reason = "JSON is nested more than \(JSONReader.depthLimit) levels deep at byte \(offset)"
                throw .invalidArgument(operation: Builtin.parseJSON.name, reason: reason)
            case .continues(let offset):
                let reason = "invalid JSON at byte \(offset): expected the end of the text"
                throw .invalidArgument(operation: Builtin.parseJSON.name, reason: reason)
            case .unexpected(let offset, let expected):
                let reason = "invalid JSON at byte \(offset): expected \(expected)"
                throw .invalidArgument(operation: Builtin.parseJSON.name, reason: reason)
            }
        }
    }
}
