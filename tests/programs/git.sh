export GIT_AUTHOR_DATE=2020-01-01T00:00Z GIT_COMMITTER_DATE=2020-01-01T00:00Z
git init -qb main a; echo text > a/file; git -C a add file; git -C a -c user.name=A -c user.email=a@example.org commit -qm one
git clone -q "file://$PWD/a" b; git -C b gc -q; git -C b log --format='%H %s'
