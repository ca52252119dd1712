package main

import (
	"context"
	"flag"
	"os"
	"os/signal"
	"syscall"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/dynamic/dynamicinformer"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/klog/v2"
)

var trainJobsResource = schema.GroupVersionResource{Group: "trainer.kubeflow.org", Version: "v1alpha1", Resource: "trainjobs"}

// labelTrainJob is set on every Job that this controller creates.
const labelTrainJob = "slurm.example.com/trainjob"

func main() {
	kubeconfig := flag.String("kubeconfig", "", "Path to a kubeconfig file.")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, *kubeconfig); err != nil {
		klog.FromContext(ctx).Error(err, "Failed to run controller")
		os.Exit(1)
	}
}

func run(ctx context.Context, kubeconfig string) error {
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		return err
	}
	config.UserAgent = "slurm-controller"
	config.QPS, config.Burst = 50, 100
	c := &controller{}
	if c.dynamic, err = dynamic.NewForConfig(config); err != nil {
		return err
	}
	if c.core, err = kubernetes.NewForConfig(config); err != nil {
		return err
	}
	trainJobInformers := dynamicinformer.NewDynamicSharedInformerFactory(c.dynamic, 0)
	jobInformers := informers.NewSharedInformerFactoryWithOptions(c.core, 0,
		informers.WithTweakListOptions(func(o *metav1.ListOptions) { o.LabelSelector = labelTrainJob }))
	c.trainJobs, c.jobs = trainJobInformers.ForResource(trainJobsResource).Lister(), jobInformers.Batch().V1().Jobs().Lister()

	rateLimiter := workqueue.NewTypedItemExponentialFailureRateLimiter[cache.ObjectName](50*time.Millisecond, 10*time.Second)
	queue := workqueue.NewTypedRateLimitingQueue(rateLimiter)
	// A Job has the same name as its TrainJob, so both map to the same key.
	add := func(object any) {
		if key, err := cache.DeletionHandlingObjectToName(object); err == nil {
			queue.Add(key)
		}
	}
	handler := cache.ResourceEventHandlerFuncs{AddFunc: add, UpdateFunc: func(_, object any) { add(object) }, DeleteFunc: add}
	for _, informer := range []cache.SharedIndexInformer{
		trainJobInformers.ForResource(trainJobsResource).Informer(),
		jobInformers.Batch().V1().Jobs().Informer(),
	} {
		if _, err := informer.AddEventHandler(handler); err != nil {
			return err
		}
	}
	trainJobInformers.Start(ctx.Done())
	jobInformers.Start(ctx.Done())
	trainJobInformers.WaitForCacheSync(ctx.Done())
	jobInformers.WaitForCacheSync(ctx.Done())
	context.AfterFunc(ctx, queue.ShutDown)
	klog.FromContext(ctx).Info("Starting worker")
	for {
		key, shutdown := queue.Get()
		if shutdown {
			return nil
		}
		if err := c.sync(ctx, key); err != nil {
			klog.FromContext(ctx).Info("Failed to sync TrainJob, requeuing", "key", key, "err", err)
			queue.AddRateLimited(key)
		} else {
			queue.Forget(key)
		}
		queue.Done(key)
	}
}
