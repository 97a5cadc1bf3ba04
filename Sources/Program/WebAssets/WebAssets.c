// SwiftPM's embedInCode turns each file into an array literal, which takes minutes to compile. #embed does not.
#include "WebAssets.h"

#include <string.h>

#pragma clang diagnostic ignored "-Wc23-extensions"

static const unsigned char openapi_json[] = {
#embed "openapi.json"
};
static const unsigned char actors_js[] = {
#embed "Dashboard/actors.js"
};
static const unsigned char batches_js[] = {
#embed "Dashboard/batches.js"
};
static const unsigned char charts_js[] = {
#embed "Dashboard/charts.js"
};
static const unsigned char dashboard_css[] = {
#embed "Dashboard/dashboard.css"
};
static const unsigned char dashboard_html[] = {
#embed "Dashboard/dashboard.html"
};
static const unsigned char dashboard_js[] = {
#embed "Dashboard/dashboard.js"
};
static const unsigned char elements_js[] = {
#embed "Dashboard/elements.js"
};
static const unsigned char graph_js[] = {
#embed "Dashboard/graph.js"
};
static const unsigned char job_js[] = {
#embed "Dashboard/job.js"
};
static const unsigned char lists_js[] = {
#embed "Dashboard/lists.js"
};
static const unsigned char metrics_js[] = {
#embed "Dashboard/metrics.js"
};
static const unsigned char node_js[] = {
#embed "Dashboard/node.js"
};
static const unsigned char services_js[] = {
#embed "Dashboard/services.js"
};
static const unsigned char sql_js[] = {
#embed "Dashboard/sql.js"
};
static const unsigned char sql_css[] = {
#embed "Dashboard/sql.css"
};
static const unsigned char sample_js[] = {
#embed "Dashboard/sample.js"
};
static const unsigned char streams_js[] = {
#embed "Dashboard/streams.js"
};
static const unsigned char submit_js[] = {
#embed "Dashboard/submit.js"
};
static const unsigned char trace_js[] = {
#embed "Dashboard/trace.js"
};

static const struct {
    const char *name;
    const unsigned char *bytes;
    size_t count;
} assets[] = {
    {"openapi.json", openapi_json, sizeof openapi_json},
    {"actors.js", actors_js, sizeof actors_js},
    {"batches.js", batches_js, sizeof batches_js},
    {"charts.js", charts_js, sizeof charts_js},
    {"dashboard.css", dashboard_css, sizeof dashboard_css},
    {"dashboard.html", dashboard_html, sizeof dashboard_html},
    {"dashboard.js", dashboard_js, sizeof dashboard_js},
    {"elements.js", elements_js, sizeof elements_js},
    {"graph.js", graph_js, sizeof graph_js},
    {"job.js", job_js, sizeof job_js},
    {"lists.js", lists_js, sizeof lists_js},
    {"metrics.js", metrics_js, sizeof metrics_js},
    {"node.js", node_js, sizeof node_js},
    {"services.js", services_js, sizeof services_js},
    {"sql.js", sql_js, sizeof sql_js},
    {"sql.css", sql_css, sizeof sql_css},
    {"sample.js", sample_js, sizeof sample_js},
    {"streams.js", streams_js, sizeof streams_js},
    {"submit.js", submit_js, sizeof submit_js},
    {"trace.js", trace_js, sizeof trace_js},
};

const unsigned char *weir_web_asset(const char *name, size_t *count) {
    for (size_t index = 0; index < sizeof assets / sizeof assets[0]; index++) {
        if (strcmp(assets[index].name, name) != 0) continue;
        *count = assets[index].count;
        return assets[index].bytes;
    }
    return NULL;
}
