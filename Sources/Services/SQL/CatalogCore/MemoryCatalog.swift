package import Columns
private import Locks

/// A catalog in memory, on which statements can be tried without any effect.
package final class MemoryCatalog: CatalogStore {
    private let state: Mutex<CatalogState>

    package init(_ state: CatalogState = CatalogState()) { self.state = Mutex(state) }

    package func cached() -> CatalogState { self.latest() }
    package func latest() -> CatalogState { self.state.withLock { $0 } }

    @discardableResult
    package func update(_ change: (inout CatalogState) throws(QueryError) -> Void) throws(QueryError) -> CatalogState {
        try self.state.withLock { state throws(QueryError) in
            var next = state
            try change(&next)
            next.version &+= 1
            state = next
            return next
        }
    }
}
