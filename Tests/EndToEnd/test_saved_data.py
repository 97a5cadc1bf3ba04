"""A snapshot has the data outside the transactional store, and a removed node hands that data over."""
import harness
import nodes
import serving

NAMES = """(define cache (distributed-map "cache" :replication 1 :consistency 'eventual)) (define visits (distributed-counter "visits"))
(define tags (distributed-set "tags")) (define-raft-node config :election-timeout 300 :heartbeat-interval 60)"""
FILL = """(put! cache "ann" {:age 30}) (put! cache "bob" 1 :ttl "1 h") (increment! cache "hits" 2) (increment! visits 7) (add! tags "new")
(raft:propose config {:operation 'set :key "limit" :value 1000})"""
LOOK = """(println (to-json [(get cache "ann") (get cache "hits") (get-value visits) (contains? tags "new") (raft:read config "limit")]))"""
SAVED = '[{"age":30},2,7,true,1000]'


class SavedData(harness.WithCluster):
    @classmethod
    def start_nodes(cls):
        return nodes.start_cluster(harness.WEIR, cls.directory / "cluster", 1)

    def test_counters_sets_eventual_maps_and_raft_groups_are_saved_and_restored(self):
        self.weir("data", "restore", harness.ROOT / "Tests/Released/external-spaces/data.jsonl")
        self.assertIn(SAVED, self.evaluate(NAMES + LOOK))
        path = self.directory / "data.jsonl"

        self.weir("data", "save", path)
        self.evaluate(NAMES + FILL + '(put! cache "later" 1)')
        self.assertIn("already exists", self.weir("data", "restore", path, check=False).stderr)
        self.weir("data", "restore", path, "--replace")

        self.assertIn(SAVED + "\nfalse", self.evaluate(NAMES + LOOK + '(println (contains? cache "later"))'))
        self.assertEqual(path.read_text().count('"milliseconds"'), 1)


class RemovedNode(harness.WithCluster):
    @classmethod
    def start_nodes(cls):
        return nodes.start_cluster(harness.WEIR, cls.directory / "cluster", 2, options=["--voters", "1"])

    def test_the_only_copies_of_keys_leave_a_removed_node_before_it_does(self):
        cache = """(define cache (distributed-map "cache" :replication 1 :consistency 'eventual))"""
        self.evaluate(cache + "(for (n (range 100)) (put! cache n n))")

        self.weir("nodes", "--remove", self.nodes[1].number)
        serving.eventually(lambda: self.nodes[1].process.poll() is not None, "the node leaves")

        self.assertIn("4950", self.evaluate(cache + "(println (sum (for (n (range 100)) (get cache n))))"))
