import Columns
import Expressions

/// The aggregate functions, computed directly from all rows of a group.
enum AggregateModel {
    static func call(
        _ name: String,
        _ arguments: Expression...,
        filter: Expression? = nil,
        order: [SortKey] = []
    ) throws -> AggregateCall {
        guard var call = try AggregateCall.makeWindowFunction(name, arguments) ?? AggregateCall.make(name, arguments)
        else { throw QueryError("test", "there is no function \(name)") }
        (call.filter, call.order) = (filter, order)
        return call
    }

    static func integer(_ value: Int64) -> Expression { .literal(.int64(value), .bigint) }
    static func double(_ value: Double) -> Expression { .literal(.double(value), .double) }

    /// Calls whose states can be merged.
    static func distributiveCalls() throws -> [AggregateCall] {
        typealias Sample = SortSample
        let order = [SortKey(Sample.small, isDescending: true), SortKey(Sample.text)]
        var calls = [try self.call("count"), try self.call("count", filter: Sample.flag)]
        let table: [(String, [Expression])] = [
            ("sum avg", [Sample.small, Sample.skewed, Sample.wide, Sample.plain, Sample.special]),
            ("min max", [Sample.skewed, Sample.special, Sample.text, Sample.wide]),
            ("count any_value first last", [Sample.text]), ("bool_and bool_or count_if", [Sample.flag]),
            ("bit_and bit_or bit_xor approx_count_distinct", [Sample.small]),
            ("stddev_samp stddev_pop var_samp var_pop", [Sample.plain]),
        ]
        for (names, arguments) in table {
            for name in names.split(separator: " ") { calls += try arguments.map { try self.call(String(name), $0) } }
        }
        for name in ["covar_samp", "covar_pop", "corr"] {
            calls.append(try self.call(name, Sample.plain, Sample.small))
        }
        for name in ["arg_min", "arg_max"] { calls.append(try self.call(name, Sample.text, Sample.special)) }
        for name in ["first", "last", "any_value"] { calls.append(try self.call(name, Sample.wide, order: order)) }
        for name in ["sum", "last", "var_pop"] { calls.append(try self.call(name, Sample.plain, filter: Sample.flag)) }
        return calls
    }

    /// Calls that need all values.
    static func holisticCalls() throws -> [AggregateCall] {
        typealias Sample = SortSample
        let descending = [SortKey(Sample.plain, isDescending: true)]
        return [
            try self.call("median", Sample.plain), try self.call("median", Sample.text),
            try self.call("quantile_cont", Sample.plain, self.double(0.3)),
            try self.call("percentile_disc", Sample.plain, self.double(0.25), order: descending),
            try self.call("percentile_disc", Sample.wide, self.double(0), filter: Sample.flag),
            try self.call("mode", Sample.text), try self.call("string_agg", Sample.text, Sample.text),
            try self.call("string_agg", Sample.text, filter: Sample.flag, order: descending),
            try self.call("list", Sample.small, order: descending),
        ]
    }

    static func result(_ call: AggregateCall, _ group: some Sequence<SortSample.Row>) -> Scalar {
        var rows = group.filter { row in call.filter.map { SortSample.value($0, row) == .boolean(true) } ?? true }
        if !call.order.isEmpty { rows = SortSample.sorted(rows, by: call.order) }
        guard let argument = call.arguments.first else { return .int64(Int64(rows.count)) }
        let all = rows.map { self.value(argument, $0) }
        let values = all.filter { $0 != .null }
        switch call.function {
        case "count": return .int64(Int64(values.count))
        case "count_if": return .int64(Int64(values.count { $0 == .boolean(true) }))
        case "approx_count_distinct": return .int64(Int64(Set(values).count))
        case "first": return all.first ?? .null
        case "last": return all.last ?? .null
        case "json_agg":
            let items = all.map { if case .int64(let number) = $0 { String(number) } else { "null" } }
            return all.isEmpty ? .null : .text("[" + items.joined(separator: ",") + "]")
        case "string_agg", "arg_min", "arg_max", "covar_samp", "covar_pop", "corr":
            let pairs = zip(all, rows.map { self.value(call.arguments[1], $0) }).filter { $0.0 != .null }
            return self.result(call.function, pairs: pairs)
        default: return values.isEmpty ? .null : self.result(call, values: values)
        }
    }

    private static func value(_ expression: Expression, _ row: SortSample.Row) -> Scalar {
        guard case .cast = expression.kind else { return SortSample.value(expression, row) }
        let value = SortSample.value(expression.arguments[0], row)
        return value == .null ? .null : .double(self.number(value))
    }

    private static func exact(_ value: Scalar) -> Int128 {
        if case .int64(let number) = value {
            Int128(number)
        } else if case .int128(let number) = value {
            number
        } else {
            0
        }
    }

    private static func number(_ value: Scalar) -> Double {
        if case .double(let number) = value {
            number
        } else if case .int64(let number) = value {
            Double(number)
        } else {
            0
        }
    }

    private static func deviationProducts(_ first: [Double], _ second: [Double]) -> Double {
        let means = (first.reduce(0, +) / Double(first.count), second.reduce(0, +) / Double(first.count))
        return zip(first, second).reduce(0) { $0 + ($1.0 - means.0) * ($1.1 - means.1) }
    }

    private static func result(_ call: AggregateCall, values: [Scalar]) -> Scalar {
        let (count, type) = (Double(values.count), call.arguments[0].type)
        switch call.function {
        case "any_value": return values[0]
        case "min", "bool_and": return values.reduce(values[0]) { SortSample.compare($1, $0) < 0 ? $1 : $0 }
        case "max", "bool_or": return values.reduce(values[0]) { SortSample.compare($1, $0) > 0 ? $1 : $0 }
        case "bit_and": return .int64(Int64(values.map(self.exact).reduce(-1, &)))
        case "bit_or": return .int64(Int64(values.map(self.exact).reduce(0, |)))
        case "bit_xor": return .int64(Int64(values.map(self.exact).reduce(0, ^)))
        case "sum", "avg":
            guard type != .double else {
                return .double(values.map(self.number).reduce(0, +) / (call.function == "avg" ? count : 1))
            }
            let sum = values.map(self.exact).reduce(0, +)
            guard call.function == "sum" else { return .double(Double(sum) / count / (type.isDecimal ? 100 : 1)) }
            return type == .integer ? .int64(Int64(sum)) : .int128(sum)
        case "stddev_samp", "stddev_pop", "var_samp", "var_pop":
            let (numbers, divisor) = (values.map(self.number), count - (call.function.hasSuffix("samp") ? 1 : 0))
            let variance = self.deviationProducts(numbers, numbers) / divisor
            return divisor == 0 ? .null : .double(call.function.hasPrefix("var") ? variance : variance.squareRoot())
        default: return self.orderStatistic(call, values)
        }
    }

    private static func orderStatistic(_ call: AggregateCall, _ values: [Scalar]) -> Scalar {
        let sorted = call.order.isEmpty ? values.sorted { SortSample.compare($0, $1) < 0 } : values
        guard call.function != "mode" else {
            let counts = Dictionary(sorted.map { ($0, 1) }, uniquingKeysWith: +)
            let most = counts.values.max()
            return sorted.first { counts[$0] == most } ?? .null
        }
        let fraction = call.arguments.count > 1 ? self.number(call.arguments[1].literalValue ?? .null) : 0.5
        guard call.function != "quantile_disc", call.type == .double else {
            return sorted[sorted.indices.first { Double($0 + 1) >= fraction * Double(sorted.count) } ?? 0]
        }
        let place = fraction * Double(sorted.count - 1)
        let (lower, upper) = (self.number(sorted[Int(place)]), self.number(sorted[Int(place.rounded(.up))]))
        return .double(lower + (upper - lower) * (place - place.rounded(.down)))
    }

    private static func result(_ function: String, pairs all: [(Scalar, Scalar)]) -> Scalar {
        func bytes(_ value: Scalar) -> [UInt8] { if case .bytes(let bytes) = value { bytes } else { [] } }
        let pairs = function == "string_agg" ? all : all.filter { $0.1 != .null }
        guard let head = pairs.first else { return .null }
        switch function {
        case "string_agg": return .bytes(bytes(head.0) + pairs.dropFirst().flatMap { bytes($0.1) + bytes($0.0) })
        case "arg_min": return pairs.reduce(head) { SortSample.compare($1.1, $0.1) < 0 ? $1 : $0 }.0
        case "arg_max": return pairs.reduce(head) { SortSample.compare($1.1, $0.1) > 0 ? $1 : $0 }.0
        default:
            let (first, second) = (pairs.map { self.number($0.0) }, pairs.map { self.number($0.1) })
            let spread = (self.deviationProducts(first, first) * self.deviationProducts(second, second)).squareRoot()
            let divisor = function == "corr" ? spread : Double(pairs.count - (function == "covar_samp" ? 1 : 0))
            return divisor == 0 ? .null : .double(self.deviationProducts(first, second) / divisor)
        }
    }
}
