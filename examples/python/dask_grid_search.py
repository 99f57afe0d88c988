"""Searches the best parameters of a classifier, with each fit on a node."""

import joblib
from sklearn.datasets import load_digits
from sklearn.model_selection import GridSearchCV
from sklearn.svm import SVC

from swarmlet.dask import SwarmCluster

images, digits = load_digits(return_X_y=True)
search = GridSearchCV(SVC(), {"C": [0.1, 1, 10, 100], "gamma": [0.0001, 0.001, 0.01]}, cv=5)

with SwarmCluster(2) as cluster, cluster.get_client(), joblib.parallel_config(backend="dask", n_jobs=-1):
    search.fit(images, digits)

print(f"best: {search.best_params_}, accuracy {search.best_score_:.2f}")
