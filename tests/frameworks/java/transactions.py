"""Plays the transaction cases on the drivers of Spring Boot. Usage: transactions.py fenced|claim"""
import os
import sys

from frameworks.java import toolchain
from rig import ROOT

part = sys.argv[1]
player = *toolchain.java(without=["hibernate", "persistence", "spring-orm", "shedlock"]), "Player"  # all optional
os.execl(sys.executable, sys.executable, f"{ROOT}/tests/fence/transactions/play.py", part, "java", *player)
