"""Files that edit several related views, which change together."""
import concurrent.futures

from test_view_changes import OnOneNode

BATCH = "WITH (refresh = '1 h')"
UNFINISHED = "from before an unfinished deployment"


class RelatedEdits(OnOneNode):
    def setUp(self):
        super().setUp()
        self.append("t", (0, 10))

    def test_a_batch_view_waits_for_a_sibling_that_it_starts_to_read(self):
        self.deploy("VIEW base AS SELECT 10 AS v", *(f"MATERIALIZED VIEW {name} {BATCH} AS SELECT v FROM base" for name in "ab"))

        self.deploy("VIEW base AS SELECT 30 AS v", f"MATERIALIZED VIEW b {BATCH} AS SELECT v * 2 AS v FROM base",
                    f"MATERIALIZED VIEW a {BATCH} AS SELECT v + 1 AS v FROM b")

        self.assertEqual(self.sql.value("TABLE a"), "61")

    def test_a_column_with_the_name_of_a_reader_does_not_change_the_order(self):
        def deploy(factor):
            self.deploy(f"VIEW base AS SELECT 10 * {factor} AS v",
                        f"MATERIALIZED VIEW z {BATCH} AS SELECT v * {factor} AS a FROM base",
                        f"MATERIALIZED VIEW a {BATCH} AS SELECT a FROM z")

        deploy(1)
        deploy(3)

        self.assertEqual(self.sql.value("TABLE a"), "90")

    def test_a_join_is_not_built_from_the_old_definition_of_its_other_input(self):
        self.deploy("VIEW a AS SELECT v FROM t", "VIEW b AS SELECT k FROM t", "MATERIALIZED VIEW m AS SELECT v + k AS r FROM a, b")

        self.deploy("VIEW a AS SELECT v * 2 AS v FROM t", "VIEW b AS SELECT k + 4 AS k FROM t",
                    "MATERIALIZED VIEW m AS SELECT v // k AS r FROM a, b")

        self.assertEqual(self.sql.value("TABLE m"), "5")

    def test_a_failed_rebuild_does_not_separate_the_edits_of_two_inputs(self):
        def deploy(factor, divisor, check=True):
            return self.deploy(f"VIEW a AS SELECT v * {factor} AS v, {divisor} AS d FROM t",
                               "MATERIALIZED VIEW bad AS SELECT v / d FROM a", f"VIEW b AS SELECT {factor} AS f{factor} FROM t",
                               f"MATERIALIZED VIEW m AS SELECT v // f{factor} + {factor} AS r FROM a, b", check=check)

        deploy(1, "1")

        self.assertRegex(deploy(100, "k", check=False).stderr, "(?s)zero.*the statements after this one were skipped")

        self.until(lambda: self.status("m") == "running", "the other rebuild ends")
        self.assertEqual(self.sql.value("TABLE m"), "11")
        self.sql.run("DROP MATERIALIZED VIEW bad")
        self.until(lambda: self.sql.value("TABLE m") == "110", "the rest of the deployment takes effect")

    def test_a_join_keeps_both_definitions_after_the_first_of_two_edited_inputs_has_failed(self):
        def deploy(factor, divisor, check=True):
            self.deploy(f"MATERIALIZED VIEW a AS SELECT v * {factor} // {divisor} AS v FROM t", f"VIEW b AS SELECT {factor} AS f",
                        "VIEW both_inputs AS SELECT v // f FROM a, b", check=check)
            self.sql.notices.clear()

        deploy(1, "1")

        deploy(10, "k", check=False)

        self.assert_unfinished("both_inputs")
        deploy(1, "1")
        self.until(lambda: self.sql.notices.clear() or (self.sql.value("TABLE both_inputs"), self.sql.notices) == ("10", []),
                   "the warning ends")

    def test_a_plain_view_changes_with_an_input_that_loses_its_column(self):
        def deploy(name):
            return self.deploy(f"VIEW a AS SELECT {len(name)} AS {name}", f"MATERIALIZED VIEW m AS SELECT {name} AS y FROM a",
                               f"VIEW p AS SELECT {name} + y AS z FROM a, m")

        deploy("x")

        self.assertLessEqual(self.values_during(lambda: deploy("renamed"), "TABLE p"), {"2", "14"})
        self.assertEqual(self.sql.value("TABLE p"), "14")

    def test_a_query_between_two_definitions_sees_the_old_second_one(self):
        self.deploy("VIEW a AS SELECT 1 AS x", "MATERIALIZED VIEW b AS SELECT x + 700 AS y FROM a")

        done = self.deploy("VIEW a AS SELECT 2 AS x", "SELECT y FROM b", "MATERIALIZED VIEW b AS SELECT x + 800 AS y FROM a")

        self.assertIn("702", done.stdout)
        self.assertEqual(self.sql.value("TABLE b"), "802")

    def test_a_check_groups_the_definitions_as_the_deployment_does(self):
        self.deploy("VIEW a AS SELECT 1 AS x", "MATERIALIZED VIEW b AS SELECT x FROM a")
        for between, isGrouped in ("", True), ("SELECT 1;", False):
            path = self.write(f"{self.schema}.sql", f"""SET search_path = {self.schema}; CREATE OR REPLACE VIEW a AS SELECT 2 AS x;
                {between} CREATE OR REPLACE MATERIALIZED VIEW b AS SELECT -x AS x FROM a""")

            self.assertEqual("takes its later definition now" in self.weir("check", path).stderr, isGrouped)

    def test_an_invalid_later_definition_is_reported_with_the_first_change(self):
        self.deploy("VIEW a AS SELECT 1 AS x", "VIEW b AS SELECT x FROM a")

        done = self.deploy("VIEW a AS SELECT 2 AS x", "VIEW b AS SELECT misspelt FROM a", check=False)

        self.assertRegex(done.stderr, "warning: the later definitions of the file cannot change together with .*misspelt")

    def notices(self, query):
        """Returns the warnings of a query, once the connection has the newest catalog."""
        self.sql.run("CREATE OR REPLACE VIEW unrelated AS SELECT 1")
        self.sql.notices.clear()
        self.sql.run(query)
        return " ".join(map(str, self.sql.notices))

    def assert_unfinished(self, view):
        self.assertIn(UNFINISHED, self.notices(f"TABLE {view}"))
        self.assertEqual(self.sql.value(f"TABLE {view}"), "10")

    def values_during(self, deploy, *queries):
        """Returns the results of queries during a deployment and just after it, none of which may fail."""
        values = set()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            deployment = pool.submit(deploy)
            while not concurrent.futures.wait([deployment], 0.01).done:
                values.update(map(self.sql.value, queries))
        deployment.result()
        return values | set(map(self.sql.value, queries))

    def assert_constant(self, deploy, *queries):
        deploy(1)
        self.assertEqual(self.values_during(lambda: deploy(100), "TABLE top", *queries), {"10"})
        self.assertEqual((self.sql.query("SELECT name FROM weir.views WHERE pending_job IS NOT NULL"), self.fresh("top")), ([], [(10,)]))

    def deploy_with_typo(self, factor, column="v", kind="VIEW"):
        return self.deploy(f"VIEW a AS SELECT v * {factor} AS v FROM t", f"{kind} b AS SELECT {column} // {factor} AS v FROM a",
                           "VIEW c AS SELECT 1 AS n", check=column == "v")

    def test_a_corrected_file_ends_the_warning_that_its_invalid_later_definition_has_caused(self):
        self.deploy_with_typo(1)

        self.deploy_with_typo(100, "misspelt")

        self.assert_unfinished("b")
        self.assertEqual((self.sql.value("TABLE a"), self.notices("TABLE c")), ("10", ""))
        self.deploy_with_typo(100)
        self.assertEqual((self.notices("TABLE b"), self.sql.value("TABLE b")), ("", "10"))

    def test_a_reverted_file_ends_the_warning_that_its_invalid_later_definition_has_caused(self):
        self.deploy_with_typo(1, kind="MATERIALIZED VIEW")

        self.deploy_with_typo(100, "misspelt", "MATERIALIZED VIEW")

        self.assert_unfinished("b")
        self.deploy_with_typo(1, kind="MATERIALIZED VIEW")
        self.until(lambda: self.notices("TABLE b") == "", "the warning ends")
        self.assertEqual(self.sql.value("TABLE b"), "10")

    def test_a_plain_view_warns_until_the_revert_of_its_input_has_succeeded(self):
        def deploy(factor, column="v", divisor="1"):
            self.deploy(f"MATERIALIZED VIEW a AS SELECT v * {factor} // {divisor} AS v FROM t",
                        f"VIEW b AS SELECT {column} // {factor} AS v FROM a", check=False)

        deploy(1)
        deploy(100, "misspelt")

        deploy(1, divisor="k")

        self.assert_unfinished("b")
        deploy(1)
        self.assertEqual((self.notices("TABLE b"), self.sql.value("TABLE b")), ("", "10"))

    def test_a_reader_that_is_edited_before_its_input_warns_after_that_input_has_failed(self):
        def deploy(factor, divisor="1"):
            self.deploy(f"VIEW b AS SELECT v // {factor} AS v FROM a",
                        f"MATERIALIZED VIEW a AS SELECT v * {factor} // {divisor} AS v FROM t", check=divisor == "1")

        self.deploy("MATERIALIZED VIEW a AS SELECT v * 1 // 1 AS v FROM t", "VIEW b AS SELECT v // 1 AS v FROM a")

        deploy(100, "k")

        self.assert_unfinished("b")
        deploy(1)
        self.until(lambda: self.notices("TABLE b") == "", "the warning ends")
        self.assertEqual(self.sql.value("TABLE b"), "10")

    def test_an_unchanged_reader_that_precedes_the_revert_of_its_input_keeps_its_warning(self):
        self.deploy_with_typo(1)
        self.deploy_with_typo(100, "misspelt")

        self.deploy("VIEW b AS SELECT v // 1 AS v FROM a", "VIEW a AS SELECT misspelt AS v FROM t", check=False)

        self.assert_unfinished("b")

    def test_batch_views_keep_their_rows_while_a_file_adds_an_input_between_their_edits(self):
        def deploy(factor):
            new = [f"MATERIALIZED VIEW n {BATCH} AS SELECT {factor} AS f", "VIEW p AS FROM n"] * (factor > 1)
            self.deploy(f"MATERIALIZED VIEW a {BATCH} AS SELECT 10 * {factor} AS v", *new,
                        f"MATERIALIZED VIEW b {BATCH} AS SELECT " + ("v // f AS v FROM a, p" if new else "v FROM a"),
                        f"MATERIALIZED VIEW top {BATCH} AS FROM b")

        self.assert_constant(deploy)

    def test_readers_keep_their_rows_while_a_file_edits_a_view_before_its_input(self):
        def deploy(factor):
            views = [f"MATERIALIZED VIEW a AS SELECT v * {factor} AS v FROM t",
                     f"MATERIALIZED VIEW top AS SELECT v // {factor} AS v FROM a"]
            self.deploy(*(views if factor == 1 else reversed(views)))

        self.assert_constant(deploy)

    def test_the_earlier_views_stay_current_after_a_failed_deployment(self):
        def deploy(factor, divisor="1"):
            self.deploy(f"MATERIALIZED VIEW low AS SELECT sum(v) * {factor} AS v, min(k) AS k FROM t",
                        f"MATERIALIZED VIEW high AS SELECT v // {factor} // {divisor} AS v FROM low", check=divisor == "1")

        deploy(1)

        deploy(100, "k")

        self.assert_unfinished("high")
        self.refuses("REFRESH MATERIALIZED VIEW low", "55000", "its deployment is waiting")
        self.append("t", (0, 5))
        self.until(lambda: self.sql.query("SELECT low.v, high.v FROM low, high") == [("15", "15")], "both follow their input")
        deploy(100)
        self.assertEqual(self.sql.query("SELECT low.v, high.v FROM low, high"), [("1500", "15")])

    def test_a_job_that_is_submitted_during_a_deployment_reads_the_earlier_version(self):
        def deploy(factor, column="v"):
            self.deploy(f"MATERIALIZED VIEW a AS SELECT v * {factor} AS v FROM t",
                        f"VIEW b AS SELECT {column} // {factor} AS v FROM a", check=column == "v")

        deploy(1)
        deploy(100, "misspelt")

        out = self.folder / "out"
        job = self.write("reader.sql", f"COPY (FROM {self.schema}.b) TO '{out}' (FORMAT 'json')")
        self.addCleanup(self.cancel, self.weir("submit", job, "--checkpoint-interval", "200ms").stdout.split()[0])

        self.until(lambda: list(out.glob("part*")), "the job writes its result")
        self.assertEqual([path.read_text() for path in out.glob("part*")], ['{"v":10}\n'])

    def test_all_layers_change_at_the_same_moment(self):
        def deploy(factor):
            self.deploy(f"MATERIALIZED VIEW scaled AS SELECT v * {factor} AS v FROM t", f"VIEW f AS SELECT {factor} AS f",
                        f"VIEW plain AS SELECT v // {factor} AS v FROM scaled", "MATERIALIZED VIEW top AS SELECT v FROM plain",
                        "VIEW both_inputs AS SELECT v // f FROM scaled, f")

        self.assert_constant(deploy, "TABLE plain", "TABLE both_inputs", "SELECT plain.v + top.v - 10 FROM plain, top")

    def test_a_plain_view_keeps_its_definition_while_another_view_of_its_deployment_is_built(self):
        def deploy(factor, count):
            self.deploy(f"MATERIALIZED VIEW slow AS SELECT max(i % 2) * {factor} AS v FROM range({count}) r(i)",
                        f"VIEW quick AS SELECT {factor} AS f", "VIEW ratio AS SELECT v / f AS r FROM slow, quick", check=False)

        deploy(1, 2)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            pool.submit(deploy, 10, 10**13)
            try:
                self.until(lambda: self.status("slow", "pending_job") is not None, "the rebuild starts")

                self.assertEqual((self.notices("TABLE ratio"), self.sql.query("FROM slow, quick, ratio")), ("", [("1", "1", "1")]))
            finally:
                deploy(10, 2)

        self.assertEqual(self.sql.query("FROM slow, quick, ratio"), [("10", "10", "1")])

    def test_an_unchanged_layer_passes_the_new_rows_to_a_rebuilt_one(self):
        def deploy(factor):
            self.deploy(f"MATERIALIZED VIEW low AS SELECT sum(v) * {factor} AS v FROM t",
                        "MATERIALIZED VIEW middle WITH (freshness = '60 s') AS SELECT max(v) AS v FROM low",
                        f"MATERIALIZED VIEW top AS SELECT v // {factor} AS v FROM middle",
                        f"MATERIALIZED VIEW batch {BATCH} AS SELECT v // {factor} AS v FROM middle",
                        f"VIEW plain AS SELECT v // {factor} AS v FROM middle")

        self.assert_constant(deploy, "TABLE batch", "TABLE plain")

    def test_an_unchanged_layer_never_has_mixed_rows(self):
        def deploy(factor):
            self.deploy(f"MATERIALIZED VIEW scaled AS SELECT v * {factor} AS v FROM t",
                        f"MATERIALIZED VIEW m AS SELECT v // {factor} AS v FROM scaled",
                        "MATERIALIZED VIEW top WITH (freshness = '2 s') AS SELECT sum(v) AS v FROM m")

        self.assert_constant(deploy)

    def test_an_unchanged_join_applies_both_of_its_replaced_inputs_at_once(self):
        def deploy(factor):
            self.deploy(f"MATERIALIZED VIEW a AS SELECT k, sum(v) * {factor} AS v FROM t GROUP BY k",
                        f"MATERIALIZED VIEW b AS SELECT k, count(*) * {factor} AS f FROM t GROUP BY k",
                        "MATERIALIZED VIEW top AS SELECT v // f AS v FROM a JOIN b USING (k)")

        self.assert_constant(deploy)

    def test_readers_keep_the_first_version_until_a_repeated_file_has_completed_the_failed_one(self):
        def deploy(factor, count=2, divisor=1):
            self.deploy(f"VIEW quick AS SELECT {factor} AS f",
                        f"MATERIALIZED VIEW slow AS SELECT max(i % 2) * {factor} // (min(i) + {divisor}) AS v FROM range({count}) r(i)",
                        "VIEW ratio AS SELECT v // f AS r FROM slow, quick", check=False)

        deploy(1)
        deploy(10, divisor=0)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            pool.submit(deploy, 10, 10**13)
            try:
                self.until(lambda: self.status("slow", "pending_job") is not None, "the second rebuild starts")

                self.assertEqual(self.sql.query("FROM ratio, quick"), [("1", "1")])
            finally:
                deploy(10)

    def test_a_layer_that_keeps_its_state_after_a_failed_file_is_right_after_the_corrected_one(self):
        def deploy(factor, divisor="1"):
            self.deploy(f"MATERIALIZED VIEW a AS SELECT k, v * {factor} AS v FROM t",
                        f"MATERIALIZED VIEW b AS SELECT k, {factor} // {divisor} AS f FROM t",
                        "VIEW j AS SELECT v // f AS v FROM a JOIN b USING (k)",
                        "MATERIALIZED VIEW m AS SELECT v FROM j", "MATERIALIZED VIEW top WITH (freshness = '60 s') AS SELECT v FROM m",
                        check=divisor == "1")

        deploy(1)
        deploy(100, "k")

        deploy(100)

        self.assertEqual(self.sql.value("TABLE top"), "10")

    def test_a_transaction_fails_if_a_new_plain_view_reads_the_rows_that_it_holds(self):
        def deploy(factor):
            self.deploy(f"MATERIALIZED VIEW scaled AS SELECT v * {factor} AS v FROM t",
                        f"VIEW plain AS SELECT v // {factor} AS v FROM scaled")

        deploy(1)
        self.run_all("BEGIN ISOLATION LEVEL REPEATABLE READ", "TABLE scaled")
        self.addCleanup(self.sql.run, "ROLLBACK")

        deploy(100)

        self.refuses("TABLE plain", "40001", "the old and the new definitions")
        self.sql.run("ROLLBACK")
        self.assertEqual(self.sql.value("TABLE plain"), "10")
