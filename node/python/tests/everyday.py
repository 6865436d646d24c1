"""A program for test_pool.py: uses the everyday objects of four libraries in an executor and in the standard pool, as
variables of the script and of a module, as arguments and as results."""

from __future__ import annotations

HEAD = """
import numpy as np, pandas as pd
from scipy import interpolate, optimize, signal, sparse, spatial, special, stats
from sklearn import cluster, compose, datasets, decomposition, ensemble, feature_extraction, linear_model, metrics
from sklearn import base, model_selection, neighbors, pipeline, preprocessing, svm, tree
X, y = np.random.default_rng(0).random((12, 2)), np.arange(12) % 2
def frame(): return pd.DataFrame({"a": [1, 2, 2], "b": [0.5, None, 2], "c": list("xyx")}, days())
def days(): return pd.date_range("2020-01-01", periods=3, tz="UTC")
def double(x): return 2 * x
def frozen(array): array.flags.writeable = False; return array
class Table(pd.DataFrame): _metadata = ["unit"]
class Array(np.ndarray): pass
class Centre(base.TransformerMixin, base.BaseEstimator):
    def fit(self, X, y=None): self.mean_ = X.mean(0); return self
    def transform(self, X): return X - self.mean_
class Ramp(stats.rv_continuous):
    def _pdf(self, x): return 2 * x
"""

#: Each use of an object `it`, with the expressions that make such objects.
USES = {
    "it, getattr(it, 'dtypes', None)": """
        frame(); frame().b; frame().convert_dtypes(); frame().astype("category"); frame().set_index(["a", "c"])
        Table(frame()); days(); days().tz_localize(None).to_period("M"); pd.RangeIndex(3); pd.cut(X[0], 2)
        pd.Timestamp("2020-01-01", tz="Europe/Berlin"); pd.Timedelta("1h"); pd.Period("2020Q1"); pd.Interval(0, 1)
        pd.offsets.BDay(2); pd.DateOffset(months=1); pd.CategoricalDtype(["a"]); pd.arrays.SparseArray(y)
        {"tables": [frame(), frame().T]}; np.float32(1.5); np.datetime64("2020"); np.dtype("i4,f8"); np.int8
        np.ma.masked_less(X, 0.5); np.rec.fromarrays([y, y]); np.array([{}, None]); np.array(["a"], "T"); np.s_[1:]
        np.finfo(float); y.view(Array); np.random.SeedSequence(1); stats.ttest_1samp(y, 0); stats.linregress(*X.T)
        optimize.minimize(optimize.rosen, [1, 1]); optimize.Bounds(0, 1); signal.lti([1], [1, 1]); svm.SVC(C=2)
        datasets.load_iris(as_frame=True); metrics.make_scorer(metrics.f1_score)""",
    "it is pd.NA, it is pd.NaT, it is np.ma.masked": "pd.NA; pd.NaT; np.ma.masked",
    "it, it.dtype.str, it.flags.f_contiguous": "X; X.T; y.astype('>i4'); frozen(y.copy())",
    "it.sum()": "frame().groupby('c'); frame().a.rolling(2); frame().a.resample('2D'); frame().a.ewm(1)",
    "it[0]": "frame().iloc; frame().c.str; np.r_; next(frame().itertuples()); frame().to_records()",
    "it.random(2)": """
        np.random.default_rng(1); np.random.RandomState(1); np.random.Generator(np.random.Philox(1))
        stats.qmc.Halton(2, seed=1)""",
    "it(y)": """
        np.sin; np.mean; np.add.reduce; np.vectorize(double); np.poly1d([1, 2]); np.polynomial.Chebyshev([1, 2])
        np.random.default_rng(1).permutation; pd.isna; pd.api.types.is_scalar; frame().a.isin; special.erf
        stats.norm.cdf; stats.gaussian_kde(X[:, 0]); interpolate.interp1d([0, 1], [1, 3])
        interpolate.CubicSpline(range(12), X); interpolate.UnivariateSpline(range(12), y)""",
    "it.pdf(0.5)": "stats.norm; stats.gamma(2); stats.multivariate_normal([0]); stats.Normal(); Ramp(a=0, b=1)",
    "it @ X[0]": """
        sparse.csr_matrix(X); sparse.coo_array(X); sparse.lil_array(X); sparse.dok_array(X)
        sparse.linalg.aslinearoperator(X)""",
    "it.query(X[:2])": "spatial.KDTree(X); spatial.cKDTree(X); neighbors.BallTree(X)",
    "it.simplices": "spatial.Delaunay(X); spatial.ConvexHull(X)",
    "it.as_quat()": "spatial.transform.Rotation.from_euler('x', 1)",
    "it.predict(X)": """
        linear_model.LogisticRegression().fit(X, y); linear_model.SGDClassifier(random_state=0).fit(X, y)
        tree.DecisionTreeClassifier().fit(X, y); ensemble.RandomForestClassifier(2, random_state=0).fit(X, y)
        ensemble.GradientBoostingRegressor(n_estimators=2, random_state=0).fit(X, y)
        ensemble.HistGradientBoostingClassifier(max_iter=2).fit(X, y); neighbors.KNeighborsClassifier(3).fit(X, y)
        cluster.KMeans(2, random_state=0).fit(X); pipeline.make_pipeline(Centre(), svm.SVC()).fit(X, y)
        model_selection.GridSearchCV(svm.SVC(), {"C": [1]}, cv=2).fit(X, y)""",
    "it.transform(X)": """
        preprocessing.StandardScaler().set_output(transform="pandas").fit(X); decomposition.PCA(1).fit(X)
        preprocessing.FunctionTransformer(double); Centre().fit(X)
        compose.make_column_transformer((preprocessing.OneHotEncoder(), [0])).fit(X)""",
    "it.transform(['an ox']).toarray()": "feature_extraction.text.TfidfVectorizer().fit(['an ox', 'an ant'])",
    "list(it.split(X))": "model_selection.KFold(2, shuffle=True, random_state=0)",
}

COMPARE = """
import concurrent.futures, lib, multiprocessing, pickle
def survives_pickle(value):
    try: return [pickle.loads(pickle.dumps(value))]
    except Exception: return False
def answers(pool):
    calls = []
    for (text, use, make, read), other in zip(CASES, lib.CASES):
        calls += [(f"global {text}", str, read), (f"in a module {text}", str, other[3])]
        if survives_pickle(make()): calls += [(f"argument {text}", str, use, make()), (f"result {text}", use, make)]
    with pool:
        ends = [(text, show, pool.submit(*call)) for text, show, *call in calls]
        return {text: end.exception() or show(end.result()) for text, show, end in ends}
expected = answers(concurrent.futures.ProcessPoolExecutor(1, multiprocessing.get_context("fork")))
for text, got in answers(rc_node.Executor(1, env=ENV, warm="20s")).items():
    if got != expected[text]: print(text, repr(got), "instead of", repr(expected[text]))
print(len(expected))
"""


def definitions() -> str:
    lines = [HEAD, "CASES = []"]
    for use, listed in USES.items():
        for text in map(str.strip, listed.strip().replace("\n", ";").split(";")):
            n = len(lines)
            lines += [f"def use{n}(it): return repr((type(it).__name__, {use}))", f"def make{n}(): return {text}"]
            lines += [f"value{n} = {text}", f"def read{n}(): return use{n}(value{n})"]
            lines.append(f"CASES.append(({text!r}, use{n}, make{n}, read{n}))")
    return "\n".join(lines)
