internal import Columns
internal import Expressions
internal import SQLSyntax

/// A function on nested values that is defined in SQL.
struct ListMacro: Sendable {
    let parameters: [String]
    let body: String

    /// The definitions, one per line, in which the parameters `l` and `k` are lists.
    ///
    /// Names that start with an underscore are visible only in definitions. A parameter may occur twice, because
    /// volatile and large arguments are computed once.
    private static let definitions = """
        _values(l) list_filter(l, x -> x IS NOT NULL)
        _joined(l d) array_to_string(list_transform(l, x -> x::TEXT), d)
        _postgres_has_all(a b) len(_matching(b, _values(_matching(a, b, true)), false)) = 0
        _text_slice(s a b c) array_to_string(list_slice(string_split(s, ''), a, b, c), '')
        _split_fields(s d) CASE WHEN s = '' THEN [] WHEN d = '' AND s IS NOT NULL THEN [s] \
        ELSE string_split(s, coalesce(d, '')) END
        _last_entries(l) map_from_entries(list_transform(_distinct(list_transform(l, e -> e.key)), \
        x -> list_filter(l, e -> e.key = x)[-1]))
        string_to_array(s d n) list_transform(string_to_array(s, d), x -> nullif(x, n))
        split(s d) string_split(s, d)
        string_split_regex str_split_regex(s d) regexp_split_to_array(s, d)
        array_to_string array_join(l d n) array_to_string(list_transform(l, x -> coalesce(x::TEXT, n)), d)
        list_append array_append array_push_back(l a) list_concat(l, [a])
        list_prepend(a l) list_concat([a], l)
        array_push_front(l a) list_concat([a], l)
        array_pop_back(l) l[:-2]
        array_pop_front(l) l[2:]
        trim_array(l n) l[:-1 - n]
        list_slice array_slice(l a) l[a:]
        list_reverse array_reverse(l) l[-1:1:-1]
        list_reverse_sort array_reverse_sort(l) list_sort(l, 'DESC')
        list_reverse_sort array_reverse_sort(l n) list_sort(l, 'DESC', n)
        list_distinct array_distinct(l) _distinct(_values(l))
        list_unique array_unique(l) len(list_distinct(l))
        array_compact(l) _values(l)
        array_remove(l a) list_filter(l, x -> x IS DISTINCT FROM a)
        array_replace(l a b) list_transform(l, x -> CASE WHEN x IS NOT DISTINCT FROM a THEN b ELSE x END)
        array_positions(l a) [i FOR x, i IN l IF x IS NOT DISTINCT FROM a]
        array_position(l a n) list_filter(array_positions(l, a), i -> i >= n)[1]
        list_has_all array_has_all(a b) len(_values(_matching(b, a, false))) = 0
        list_has_any array_has_any arrays_overlap(a b) len(_values(_matching(a, b, true))) > 0
        list_intersect array_intersect(a b) list_distinct(_matching(a, b, true))
        array_except(a b) _distinct(_matching(a, b, false))
        array_union(l k) CASE WHEN l IS NOT NULL AND k IS NOT NULL THEN _distinct(list_concat(l, k)) END
        list_select array_select(l k) list_transform(k, i -> l[i])
        list_where array_where(l k) CASE WHEN k IS NOT NULL THEN list_filter(l, (x, i) -> k[i]) END
        list_resize array_resize(l n) list_resize(l, n, NULL)
        list_resize array_resize(l n a) CASE WHEN l IS NOT NULL \
        THEN list_concat(l[:greatest(n, 0)], array_repeat(a, n - len(l))) END
        array_repeat(a n) list_transform(range(n), lambda x: a)
        array_lower(l n) CASE WHEN array_length(l, n) > 0 THEN 1 END
        array_upper(l n) nullif(array_length(l, n), 0)
        list_first(l) l[1]
        list_last(l) l[-1]
        list_any_value(l) _values(l)[1]
        list_min array_min(l) list_sort(l)[1]
        list_max array_max(l) list_sort(l, 'DESC')[1]
        list_count(l) len(_values(l))
        list_sum array_sum(l) list_reduce(_values(l), (a, x) -> a + x + 0::BIGINT)
        list_product(l) list_reduce(_values(l)::DOUBLE[], (a, x) -> a * x)
        list_avg list_mean(l) list_sum(l)::DOUBLE / nullif(list_count(l), 0)
        list_median(l) list_avg(list_sort(l)[(list_count(l) + 1) // 2:list_count(l) // 2 + 1])
        list_bool_and(l) list_min(l::BOOLEAN[])
        list_bool_or(l) list_max(l::BOOLEAN[])
        list_string_agg(l) list_string_agg(l, ',')
        list_string_agg(l d) array_to_string(nullif(_values(l), [])::TEXT[], d)
        list_dot_product list_inner_product array_dot_product array_inner_product(l k) \
        list_reduce(_pairs(l::DOUBLE[], k::DOUBLE[]), (a, p) -> a + p.f1 * p.f2, 0::DOUBLE)
        list_distance array_distance(l k) \
        sqrt(list_reduce(_pairs(l::DOUBLE[], k::DOUBLE[]), (a, p) -> a + (p.f1 - p.f2) ^ 2, 0::DOUBLE))
        list_cosine_similarity array_cosine_similarity(l k) \
        list_dot_product(l, k) / nullif(sqrt(list_dot_product(l, l) * list_dot_product(k, k)), 0)
        map() map([], [])
        map map_from_arrays(l k) map_from_entries(_pairs(l, k))
        map_keys(m) list_transform(map_entries(m), e -> e.key)
        map_values(m) list_transform(map_entries(m), e -> e.value)
        map_contains map_contains_key(m a) list_contains(map_keys(m), a)
        map_contains_value(m a) list_contains(map_values(m), a)
        map_contains_entry(m a b) list_contains(map_entries(m), ROW(a, b))
        map_extract(m a) [e.value FOR e IN map_entries(m) IF e.key = a]
        map_extract_value struct_extract(m a) m[a]
        map_concat map_union(m n) _last_entries(list_concat(map_entries(m), map_entries(n)))
        str_to_map(s) str_to_map(s, ',', '=')
        str_to_map(s a b) _last_entries([{'key': regexp_split_to_array(x, b)[1], 'value': CASE WHEN x ~ b \
        THEN regexp_replace(substring(x, length(regexp_split_to_array(x, b)[1]) + 1), b, '') END} \
        FOR x IN regexp_split_to_array(s, a) IF x <> ''])
        jsonb_exists_any(j l) CASE WHEN j IS NOT NULL THEN len(list_filter(l, x -> jsonb_exists(j, x))) > 0 END
        jsonb_exists_all(j l) CASE WHEN j IS NOT NULL THEN len(list_filter(l, x -> NOT jsonb_exists(j, x))) = 0 END
        _json_map(l) to_json(map_from_entries(l))
        _json_object(l) _json_map(list_reverse(_distinct(list_reverse(l), list_transform(list_reverse(l), e -> e.f1))))
        _json_path(j l) list_reduce(l, (a, x) -> json_extract_path(a, x), j)
        _json_without(j l) list_reduce(_values(l), (a, x) -> jsonb_delete(a, x), j)
        _array_text(l) '{' || array_to_string([CASE WHEN x IS NULL THEN 'NULL' ELSE _element_text(concat(x)) END \
        FOR x IN l], ',') || '}'
        _element_text(s) CASE WHEN s ~* '^(null)?$|[{},"\\\\\\s]' \
        THEN '"' || replace(replace(s, '\\', '\\\\'), '"', '\\"') || '"' ELSE s END
        row_to_json array_to_json to_jsonb(a) to_json(a)
        """

    static let all: [String: [ListMacro]] = Self.definitions.split(separator: "\n").reduce(into: [:]) { all, line in
        let parts = line.split(maxSplits: 2, omittingEmptySubsequences: false) { $0 == "(" || $0 == ")" }
        let macro = ListMacro(parameters: parts[1].split(separator: " ").map(String.init), body: String(parts[2]))
        for name in parts[0].split(separator: " ") { all[String(name), default: []].append(macro) }
    }

    static func named(_ name: String, argumentCount: Int) -> ListMacro? {
        self.all[name]?.first { $0.parameters.count == argumentCount }
    }
}

extension Binder {
    func expand(
        _ macro: ListMacro,
        _ arguments: [Expression],
        as name: String,
        _ syntax: ExpressionSyntax,
        _ scope: Scope
    ) throws(QueryError) -> Expression {
        var values: [Expression] = []
        for (parameter, argument) in zip(macro.parameters, arguments) {
            let value = parameter == "l" || parameter == "k" ? try self.list(argument, for: name) : argument
            values.append(try self.reusable(value, scope))
        }
        let saved = (
            range: self.substituteRange, isInMacro: self.nested.isInMacro, functions: self.context.catalog.functions
        )
        (self.substituteRange, self.nested.isInMacro, self.context.catalog.functions) = (
            self.range(of: syntax), true, [:]
        )
        defer { (self.substituteRange, self.nested.isInMacro, self.context.catalog.functions) = saved }
        do {
            return try self.expression(SQLParser.expression(macro.body), naming: values, macro.parameters, scope)
        } catch {
            guard !saved.isInMacro else { throw error }
            let types = arguments.map(\.type.description).joined(separator: ", ")
            throw QueryError(error.code, "in \(name)(\(types)): \(error.message)", help: error.help, at: syntax.range)
        }
    }
}
